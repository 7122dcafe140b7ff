package service

import (
	"log/slog"
	"time"
)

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
