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

// The log is a series of files in the state folder. Each is named events-NUMBER.log and has about logFileSize
// bytes. A file starts with logMagic and the cluster id. Big-endian entries follow:
//
//	length 4 | CRC-32 (IEEE) of the rest 4 | kind 1 | key 16 | expires 8, unix milliseconds | origin signature and event
//	length 4 | CRC-32 (IEEE) of the rest 4 | kind 1 | key 16
//
// The second form acknowledges or withdraws an event. An entry that a crash has truncated ends its file. That
// is safe, because the event was never confirmed. Zeros also end a file. They are preallocated, because an
// fsync takes half the time if the file size does not change.
//
// If an acknowledgement is lost, the event is delivered again. The observer must tolerate that.

const (
	logMagic = "sgevlog1"

	logAccepted     = 1 // event that is stored only for other members
	logNeedsAck     = 2 // event that the local observer must acknowledge
	logAcknowledged = 3
	logWithdrawn    = 4 // cancels an earlier event entry; only older versions write it

	logEntryHeaderSize = 8
	maxLogEntry        = 1 + 16 + 8 + wire.MaxOriginEvent
)

// loggedEvent is an event in the log.
type loggedEvent struct {
	key      persist.Key
	expires  time.Time
	raw      []byte        // origin signature and event
	size     int           // length of the large payload, or 0
	digest   payloadDigest // SHA-256 of the large payload
	count    int           // number of single events; 0 if not verified since a restart
	needsAck bool          // the observer must acknowledge the event
}

// loggedSize returns the size of the event in the log.
func (e *loggedEvent) loggedSize() int64 { return int64(logEntryHeaderSize + 25 + len(e.raw)) }

// read calls take for each entry of a file, and stops at the first invalid entry.
func (l *log) read(f *logFile, take func(kind byte, e loggedEvent)) error {
	content, err := os.ReadFile(f.path) // about logFileSize bytes
	if err != nil {
		return fmt.Errorf("event log: %w", err)
	}
	f.size = int64(len(content))
	head := logMagic + string(l.cluster[:])
	if !strings.HasPrefix(string(content), head) {
		if strings.HasPrefix(string(content), logMagic) && len(content) >= len(head) {
			return fmt.Errorf("%s: %w: of another cluster; move the file away, or use the home that it belongs to", f.path, pki.ErrForeign)
		}
		if len(content) < len(head) { // the file was just created
			return nil
		}
		return fmt.Errorf("%s: %w: the file has no event log header", f.path, persist.ErrDamaged)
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

// eachEntry calls take for each valid entry at the start of content, which excludes the file header. It
// returns the latest expiry time of these entries.
func eachEntry(content []byte, take func(kind byte, e loggedEvent)) (expires time.Time, err error) {
	for len(content) >= logEntryHeaderSize {
		size := int(binary.BigEndian.Uint32(content))
		if size == 0 || size > maxLogEntry || len(content) < logEntryHeaderSize+size {
			break // end of the entries, or a truncated entry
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
