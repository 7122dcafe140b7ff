package events

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// The log is a sequence of files in the state folder, events-NUMBER.log, each of about
// logFileSize. A file begins with logMark and the cluster id. Entries follow:
//
//	length 4 | CRC-32 (IEEE) of the rest 4 | kind 1 | key 16 | expires 8, unix milliseconds | event, with its mark
//	length 4 | CRC-32 (IEEE) of the rest 4 | kind 1 | key 16
//
// big-endian; the second form acknowledges an event, or withdraws it. An entry that a crash cut short ends
// its file: nobody was told that it was accepted. So do zeros, which are written ahead of the
// entries: a sync takes half the time while the length of a file stays the same. What is lost of acknowledgements is
// delivered again, and the observer must know that.

const (
	logMagic = "sgevlog1"

	logAccepted     = 1 // for others
	logNeedsAck     = 2 // for the observer as well
	logAcknowledged = 3
	logWithdrawn    = 4 // it was not accepted after all; earlier versions wrote that

	logEntryHeaderSize = 8
	maxLogEntry        = 1 + 16 + 8 + wire.MaxOriginEvent
)

// loggedEvent is an event as the log knows it.
type loggedEvent struct {
	key      persist.Key
	expires  time.Time
	raw      []byte        // with its mark
	size     int           // bytes of a payload beside it
	digest   payloadDigest // of that payload
	count    int           // how many single events it is; 0 counts as one, since a restart does not know
	needsAck bool          // the observer is to acknowledge it
}

// loggedSize returns the size of the event in the log.
func (e *loggedEvent) loggedSize() int64 { return int64(logEntryHeaderSize + 25 + len(e.raw)) }

// read hands every entry of a file to take, up to the first that does not read.
func (l *log) read(f *logFile, take func(kind byte, e loggedEvent)) error {
	content, err := os.ReadFile(f.path) // logFileSize and an entry
	if err != nil {
		return fmt.Errorf("event log: %w", err)
	}
	f.size = int64(len(content))
	head := logMagic + string(l.cluster[:])
	if !strings.HasPrefix(string(content), head) {
		if strings.HasPrefix(string(content), logMagic) && len(content) >= len(head) {
			return fmt.Errorf("%s: %w: of another cluster; move the file away, or use the home that it belongs to", f.path, pki.ErrForeign)
		}
		if len(content) < len(head) { // it was just made
			return nil
		}
		return fmt.Errorf("%s: %w: it does not begin as a log of events", f.path, persist.ErrDamaged)
	}
	expires, err := eachEntry(content[len(head):], take)
	if expires.After(f.expires) {
		f.expires = expires
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.path, err)
	}
	return nil
}

// eachEntry hands over the entries that a file begins with, behind its head, and returns when the last of them
// expires.
func eachEntry(content []byte, take func(kind byte, e loggedEvent)) (expires time.Time, err error) {
	for len(content) >= logEntryHeaderSize {
		size := int(binary.BigEndian.Uint32(content))
		if size == 0 || size > maxLogEntry || len(content) < logEntryHeaderSize+size {
			break // the end, or cut short
		}
		body := content[logEntryHeaderSize : logEntryHeaderSize+size]
		if crc32.ChecksumIEEE(body) != binary.BigEndian.Uint32(content[4:]) {
			break
		}
		kind, e, ok := parseLogEntry(body)
		if !ok {
			return expires, fmt.Errorf("%w: an entry of kind %d", persist.ErrDamaged, kind)
		}
		if e.expires.After(expires) {
			expires = e.expires
		}
		take(kind, e)
		content = content[logEntryHeaderSize+size:]
	}
	return expires, nil
}

func parseLogEntry(body []byte) (kind byte, e loggedEvent, ok bool) {
	if len(body) < 17 {
		return 0, e, false
	}
	kind, e.key = body[0], persist.Key(body[1:17])
	switch {
	case kind == logAcknowledged, kind == logWithdrawn:
		return kind, e, len(body) == 17
	case kind != logAccepted && kind != logNeedsAck || len(body) < 25:
		return kind, e, false
	}
	e.expires, e.raw, e.needsAck = time.UnixMilli(int64(binary.BigEndian.Uint64(body[17:]))), body[25:], kind == logNeedsAck
	return kind, e, true
}

func appendLogEntry(to []byte, kind byte, e loggedEvent) []byte {
	start := len(to)
	to = append(to, make([]byte, logEntryHeaderSize)...)
	to = append(append(to, kind), e.key[:]...)
	if kind == logAccepted || kind == logNeedsAck {
		to = binary.BigEndian.AppendUint64(to, uint64(e.expires.UnixMilli()))
		to = append(to, e.raw...)
	}
	body := to[start+logEntryHeaderSize:]
	binary.BigEndian.PutUint32(to[start:], uint32(len(body)))
	binary.BigEndian.PutUint32(to[start+4:], crc32.ChecksumIEEE(body))
	return to
}
