package service

import (
	"context"
	"log/slog"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/internal/agent/settings"
)

// StreamLogs sends the most recent log lines, and then streams new lines.
func (s *service) StreamLogs(
	ctx context.Context, req *secgossipv1.StreamLogsRequest,
	stream secgossipv1connect.AgentServiceStreamLogsServerStream,
) error {
	level := slog.LevelInfo
	if text := req.GetLevel(); text != "" {
		var err error
		if level, err = settings.ParseLevel(text); err != nil {
			return connect.NewError(connect.CodeInvalidArgument, "level: "+err.Error())
		}
	}
	reader, ok := s.Logs.OpenReader(level, req.GetSerfFormat())
	if !ok {
		return connect.NewError(connect.CodeResourceExhausted, "too many streams are open")
	}
	defer reader.Close()
	losses := droppedRecordLog{logger: s.Logger}
	for first := true; ; first = false {
		// The first message is sent even if it is empty, to confirm that the stream is open.
		if lines, dropped := reader.Take(); len(lines) > 0 || first {
			losses.countDropped(dropped)
			if err := stream.Send(&secgossipv1.StreamLogsResponse{Lines: lines, Dropped: dropped}); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.Context.Done():
			return nil
		case <-reader.Wake:
		}
	}
}

// lossLogInterval is the minimum time between two log messages about the dropped records of one stream.
const lossLogInterval = time.Minute

// droppedRecordLog logs the records that a slow client of one stream has lost. The stream itself reports them too, but
// Serf's protocol cannot forward that count to its clients.
type droppedRecordLog struct {
	logger     *slog.Logger
	total      uint64
	lastLogged time.Time
}

// countDropped counts lost records, and logs the total unless it was logged recently.
func (l *droppedRecordLog) countDropped(lost uint64) {
	l.total += lost
	if lost > 0 && time.Since(l.lastLogged) >= lossLogInterval {
		l.lastLogged = time.Now()
		l.logger.Warn("stream lost records because its client reads too slowly", "count", l.total)
	}
}
