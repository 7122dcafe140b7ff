package audit

import (
	"bufio"
	"bytes"
	"crypto/ed25519"
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/host/disk"
)

// checkpointSignatureLabel is the domain separation label of checkpoint signatures.
const checkpointSignatureLabel = "secgossip/1 audit checkpoint"

func encodeCheckpoint(before Head) []byte {
	return append(binary.BigEndian.AppendUint64(nil, before.Number), before.Hash[:]...)
}

// ChainError identifies the first record that is missing or was altered.
type ChainError struct {
	Number uint64
	Reason string
}

func (e *ChainError) Error() string { return fmt.Sprintf("record %d: %s", e.Number, e.Reason) }

// Read verifies the chain that the node with this key wrote in dir, starting at the oldest stored record. It passes
// every valid record to the callback, and returns the head of the valid records. If the chain is broken, the error
// is a *ChainError.
func Read(dir string, key ed25519.PublicKey, cluster [32]byte, each func(Record, Hash) error) (head Head, err error) {
	names, err := listLogFiles(dir)
	if err != nil {
		return head, err
	}
	for i, name := range names {
		if head, err = readLogFile(filepath.Join(dir, name), head, i == 0, key, cluster, each); err != nil {
			return head, err
		}
	}
	return head, nil
}

// readLogFile verifies one file that continues from head. The oldest file takes its starting point from its
// own checkpoint.
func readLogFile(
	path string, head Head, first bool, key ed25519.PublicKey, cluster [32]byte, each func(Record, Hash) error,
) (Head, error) {
	content, err := disk.ReadUntrusted(path) // root reads the files of the network process
	if err != nil {
		return head, err
	}
	begins := true
	for line := range bytes.Lines(content) {
		r, body, hash, err := parseRecord(line)
		if err != nil {
			return head, &ChainError{head.Number + 1, err.Error()}
		}
		if begins && first && r.PreviousHash != nil && r.Number > 0 {
			head = Head{r.Number - 1, *r.PreviousHash}
		}
		if r.Number > head.Number+1 {
			return head, &ChainError{head.Number + 1, fmt.Sprintf("it is missing: record %d comes next", r.Number)}
		}
		if r.Number != head.Number+1 || head.Hash.hashAfter(body) != hash {
			return head, &ChainError{head.Number + 1, errRecordAltered.Error()}
		}
		if begins && !isSigned(r.Checkpoint, head, key, cluster) {
			return head, &ChainError{r.Number, "this host has not signed it"}
		}
		begins, head = false, Head{r.Number, hash}
		if err := each(r, hash); err != nil {
			return head, err
		}
	}
	return head, nil
}

// isSigned reports whether raw is a checkpoint for head that key signed.
func isSigned(raw []byte, head Head, key ed25519.PublicKey, cluster [32]byte) bool {
	signed, err := cose.Parse(raw)
	return err == nil && signed.Verify(key, cose.Context(checkpointSignatureLabel, cluster)) == nil &&
		bytes.Equal(signed.Payload, encodeCheckpoint(head))
}

// hasCurrentKeyCheckpoint reports whether the node's current key signed the checkpoint in the first record of a file.
// It also returns true if the file has no readable checkpoint.
func hasCurrentKeyCheckpoint(r Record, config Config) bool {
	key, ok := config.SigningKey.Public().(ed25519.PublicKey)
	return r.PreviousHash == nil ||
		ok && isSigned(r.Checkpoint, Head{r.Number - 1, *r.PreviousHash}, key, config.Cluster)
}

// fileEnd describes the end of a log file.
type fileEnd struct {
	firstRecord Record // zero if the first line is malformed
	head        Head   // last complete record
	size        int64  // bytes up to the end of the last complete record
	isDamaged   bool   // a complete line is malformed or has a wrong hash
}

// scanFileEnd finds the end of the last complete record in a file, where writing can continue.
func scanFileEnd(path string) (end fileEnd, err error) {
	file, err := os.Open(path)
	if err != nil {
		return end, err
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	lines.Buffer(make([]byte, 32<<10), math.MaxInt)
	lines.Split(scanCompleteLine)
	for lines.Scan() {
		line := lines.Bytes()
		// A record whose hash continues the chain has the next number. Parse only the first record and damaged
		// records, because parsing all records would delay the agent's startup.
		body, hash, err := splitRecord(line)
		next := end.head.Number + 1
		if err != nil || end.size == 0 || end.head.Hash.hashAfter(body) != hash {
			r, _, _, err := parseRecord(line)
			if end.size == 0 && r.PreviousHash != nil {
				end.head.Hash = *r.PreviousHash
			}
			if end.size == 0 && err == nil {
				end.firstRecord = r
			}
			end.isDamaged = end.isDamaged || err != nil || end.head.Hash.hashAfter(body) != hash
			next = max(r.Number, next)
		}
		end.size += int64(len(line))
		end.head = Head{next, hash}
	}
	return end, lines.Err()
}

// scanCompleteLine is a bufio.SplitFunc that keeps the newline. It omits a last line that a crash has truncated.
func scanCompleteLine(data []byte, _ bool) (advance int, line []byte, err error) {
	if size := bytes.IndexByte(data, '\n') + 1; size > 0 {
		return size, data[:size], nil
	}
	return 0, nil, nil
}

// fileName returns the name of the file that begins with this record number. The names sort in the order of
// the records.
func fileName(first uint64) string { return fmt.Sprintf("audit-%012d.log", first) }

const filePattern = "audit-*.log"

// listLogFiles returns the names of the files of a chain, in order.
func listLogFiles(dir string) ([]string, error) { return disk.ListMatching(dir, filePattern) }
