package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// WitnessRecord is the record by which a node keeps how far the log of another is.
func WitnessRecord(node string, head Head) Record {
	return Record{Action: witnessAction, Actor: node, Witness: &head}
}

const witnessAction = "witness"

// maxHeads is how many heads one witness tells about one node: the latest.
const maxHeads = 256

// HeadsOf returns what the records in a folder say about how far the log of another node was. They
// are not verified: this node speaks for itself.
func HeadsOf(dir, node string) ([]Head, error) {
	names, err := listLogFiles(dir)
	if err != nil {
		return nil, err
	}
	about := fmt.Appendf(nil, `"what":%q,"by":%q,`, witnessAction, node)
	var heads []Head
	for _, name := range slices.Backward(names) {
		content, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		var here []Head
		for line := range bytes.Lines(content) {
			if !bytes.Contains(line, about) {
				continue
			}
			if r, _, _, err := parseRecord(line); err == nil && r.Witness != nil && r.Actor == node {
				here = append(here, *r.Witness)
			}
		}
		if heads = append(here, heads...); len(heads) >= maxHeads {
			return heads[len(heads)-maxHeads:], nil
		}
	}
	return heads, nil
}

// EncodeHeads is what a witness says about one node, as it travels.
func EncodeHeads(heads []Head) ([]byte, error) { return json.Marshal(heads) }

// DecodeHeads reads it.
func DecodeHeads(text []byte) (heads []Head, err error) {
	err = json.Unmarshal(text, &heads)
	if len(heads) > maxHeads {
		heads = heads[:maxHeads]
	}
	return heads, err
}

// Check compares the records of a node with what others have witnessed, by their names. hashes has
// the hash of each record that is kept. It returns the first record that is not the one that was
// there, and who says so; nil if there is none.
func Check(hashes map[uint64]Hash, last uint64, witnessed map[string][]Head) *ChainError {
	var first *ChainError
	for who, heads := range witnessed {
		good := uint64(0)
		for _, head := range heads {
			hash, kept := hashes[head.Number]
			switch {
			case head.Number > last:
				first = earlierError(first, &ChainError{last + 1, fmt.Sprintf("it is missing: %s has seen up to record %d", who, head.Number)})
			case kept && hash != head.Hash:
				first = earlierError(first, &ChainError{good + 1, fmt.Sprintf("it, or one up to record %d, is not the one that %s has seen", head.Number, who)})
			case kept:
				good = max(good, head.Number)
			}
		}
	}
	return first
}

func earlierError(a, b *ChainError) *ChainError {
	if a == nil || b.Number < a.Number {
		return b
	}
	return a
}
