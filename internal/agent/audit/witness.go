package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// WitnessRecord returns the record with which a node stores the head of another node's log.
func WitnessRecord(node string, head Head) Record {
	return Record{Action: witnessAction, Actor: node, Witness: &head}
}

const witnessAction = "witness"

// maxHeads is the maximum number of heads that one witness reports about one node. The witness reports the
// latest heads.
const maxHeads = 256

// ReadWitnessedHeads returns the latest heads of node that the witness records in dir contain, oldest first. It omits
// the records from before since. It does not verify the local chain.
func ReadWitnessedHeads(dir, node string, since time.Time) ([]Head, error) {
	names, err := listLogFiles(dir)
	if err != nil {
		return nil, err
	}
	marker := fmt.Appendf(nil, `"what":%q,"by":%q,`, witnessAction, node)
	var heads []Head
	for _, name := range slices.Backward(names) {
		content, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		var here []Head
		for line := range bytes.Lines(content) {
			if !bytes.Contains(line, marker) {
				continue
			}
			r, _, _, err := parseRecord(line)
			if err == nil && r.Witness != nil && r.Actor == node && !r.Time.Before(since) {
				here = append(here, *r.Witness)
			}
		}
		heads = append(here, heads...)
		if len(heads) >= maxHeads {
			return heads[len(heads)-maxHeads:], nil
		}
	}
	return heads, nil
}

// EncodeHeads encodes the heads that a witness reports about one node.
func EncodeHeads(heads []Head) ([]byte, error) { return json.Marshal(heads) }

// DecodeHeads decodes the output of EncodeHeads, and returns at most maxHeads heads.
func DecodeHeads(text []byte) (heads []Head, err error) {
	err = json.Unmarshal(text, &heads)
	return heads[:min(len(heads), maxHeads)], err
}

// CompareWithWitnesses compares the chain of a node with the heads from witnesses, which are keyed by witness name.
// hashes holds the hash of each stored record, and last is the highest record number. CompareWithWitnesses returns the
// first record that may be missing or altered, or nil if all heads match.
func CompareWithWitnesses(hashes map[uint64]Hash, last uint64, witnessed map[string][]Head) *ChainError {
	var first *ChainError
	for witness, heads := range witnessed {
		good := uint64(0)
		for _, head := range heads {
			hash, kept := hashes[head.Number]
			switch {
			case head.Number > last:
				first = earlierError(first,
					&ChainError{
						last + 1, fmt.Sprintf("it is missing: %s has seen up to record %d", witness, head.Number),
					})
			case kept && hash != head.Hash:
				first = earlierError(first, &ChainError{
					good + 1, fmt.Sprintf("a record from here to record %d differs from the version that %s has seen",
						head.Number, witness),
				})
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
