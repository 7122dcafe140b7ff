package runlog

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"strconv"
	"time"
)

// This file encodes and decodes the lines of the file:
//
//	CRC-32 SYNCED-SIZE JSON
//
// SYNCED-SIZE is the size of the part of the file that was on disk when the line was written. So a later line proves
// that an unreadable line is damaged, and was not merely torn by a power cut.

// format is the version of the file's format.
const format = 1

// header describes the whole file.
type header struct {
	Format      int
	Cluster     string    // the first half of the cluster's id, in hex
	Since       time.Time // the records are complete since then
	IsAfterLoss bool      `json:",omitzero"` // records from before Since were lost
	PrunedLTime uint64    `json:",omitzero"` // the highest Lamport time of a pruned event for which a job has run
	AliveAt     int64     `json:",omitzero"` // when the agent last ran with its queues, in Unix milliseconds
	BootID      string    `json:",omitzero"` // of the machine at AliveAt
	Earlier     *earlier  `json:",omitzero"`
}

// line is the content of a line: the header, a stop or a record. The last header wins, and the last line of a record.
type line struct {
	Header *header `json:",omitzero"`
	Stop   *Stop   `json:",omitzero"`
	Record
}

func appendLine(to []byte, syncedSize int64, content line) []byte {
	text, _ := json.Marshal(content) // cannot fail for these types
	text = fmt.Appendf(nil, "%d %s", syncedSize, text)
	return fmt.Appendf(to, "%08x %s\n", crc32.ChecksumIEEE(text), text)
}

func parseLine(raw []byte) (content line, syncedSize int64, ok bool) {
	sum, rest, _ := bytes.Cut(bytes.TrimSuffix(raw, []byte("\n")), []byte(" "))
	if string(sum) != fmt.Sprintf("%08x", crc32.ChecksumIEEE(rest)) {
		return line{}, 0, false
	}
	number, text, _ := bytes.Cut(rest, []byte(" "))
	syncedSize, err := strconv.ParseInt(string(number), 10, 64)
	if err != nil || json.Unmarshal(text, &content) != nil {
		return line{}, 0, false
	}
	return content, syncedSize, content.Header != nil || content.Stop != nil || content.ID != ""
}

// scanResult describes the lines of a file.
type scanResult struct {
	validSize int64 // the offset of the first unreadable line, or else the end of the last line
	usedSize  int64 // the size without the zeros at the end
	lineCount int
	isDamaged bool
}

// scanLines calls apply for each readable line of content. isAfterGap is true for the lines that follow an unreadable
// line, and for a line without its newline.
func scanLines(content []byte, apply func(content line, isAfterGap bool)) (result scanResult) {
	text := bytes.TrimRight(content, "\x00")
	result.usedSize = int64(len(text))
	hasGap := false
	for raw := range bytes.Lines(text) {
		parsed, syncedSize, ok := parseLine(raw)
		if !hasGap && (!ok || !bytes.HasSuffix(raw, []byte("\n"))) {
			hasGap = true
			result.isDamaged = !isTorn(raw, result.validSize)
		}
		if ok {
			apply(parsed, hasGap)
			result.lineCount++
			result.isDamaged = result.isDamaged || (hasGap && syncedSize > result.validSize)
		}
		if !hasGap {
			result.validSize += int64(len(raw))
		}
	}
	return result
}

// sectorSize is the smallest unit that a disk writes, in bytes.
const sectorSize = 512

// isTorn reports whether a crash can have left an unreadable line at an offset. A write leaves the start of a line, and
// a power cut leaves zeros up to the end of a sector.
func isTorn(raw []byte, offset int64) bool {
	if lastZero := bytes.LastIndexByte(raw, 0); lastZero >= 0 {
		isLoneZero := lastZero > 0 && raw[lastZero-1] != 0
		return !isLoneZero && (offset+int64(lastZero)+1)%sectorSize == 0
	}
	// If only the newline is damaged, the rest still has the right checksum.
	_, _, hasDamagedEnd := parseLine(raw[:len(raw)-1])
	return !bytes.HasSuffix(raw, []byte("\n")) && !hasDamagedEnd
}
