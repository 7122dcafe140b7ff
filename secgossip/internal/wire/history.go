package wire

import (
	"encoding/binary"
	"fmt"
	"time"
)

// A HistoryRequest asks a member for the events in its log that are missing from Summary. The answer includes
// events that expired after StartTime. It is the body of a FrameHistoryRequest. Protocol 7.12.
type HistoryRequest struct {
	StartTime time.Time // in whole milliseconds
	Summary   Summary   // at most MaxFullSummaryEntries entries
}

// Append appends the body of a FrameHistoryRequest to dst.
func (r HistoryRequest) Append(dst []byte) ([]byte, error) {
	if err := checkTimeRange(r.StartTime); err != nil {
		return dst, fmt.Errorf("request for history: %w", err)
	}
	return r.Summary.AppendFull(binary.BigEndian.AppendUint64(dst, uint64(r.StartTime.UnixMilli())))
}

// ParseHistoryRequest reads the body of a FrameHistoryRequest.
func ParseHistoryRequest(body []byte) (HistoryRequest, error) {
	if len(body) < 8 {
		return HistoryRequest{}, fmt.Errorf("request for history: %d bytes", len(body))
	}
	millis := binary.BigEndian.Uint64(body)
	r := HistoryRequest{StartTime: fromMillis(millis)}
	if err := checkTimeRange(r.StartTime); err != nil {
		return HistoryRequest{}, fmt.Errorf("request for history: %w", err)
	}
	var err error
	r.Summary, err = ParseFullSummary(body[8:])
	return r, err
}
