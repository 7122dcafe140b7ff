package action

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"reflect"
	"time"

	"github.com/secgossip/secgossip/handler/internal/capture"
	"github.com/secgossip/secgossip/internal/limit/retry"
)

// The pipe from a service carries startMark, a line for each snapshot, and then the report without a line end.

// snapshot holds stdout and stderr of a running command. It is an array, so that a snapshot without its line end never
// parses as a successful Report.
type snapshot [2]capture.Output

// snapshotInterval is the minimum time between two snapshots.
const snapshotInterval = 200 * time.Millisecond

func (a Action) publishOutput(read func() (stdout, stderr capture.Output)) {
	if a.Live != nil {
		a.Live.Store(&read)
	}
}

// sendSnapshots sends a snapshot after each change of the output, until ctx ends or the agent exits. A slow agent
// blocks only this function, and never the command.
func sendSnapshots(ctx context.Context, to io.Writer, live *LiveOutput) {
	var sent *snapshot
	for retry.Sleep(ctx, snapshotInterval) {
		read := live.Load()
		if read == nil {
			continue
		}
		stdout, stderr := (*read)()
		current := &snapshot{stdout, stderr}
		if reflect.DeepEqual(current, sent) {
			continue
		}
		if json.NewEncoder(to).Encode(current) != nil {
			return
		}
		sent = current
	}
}

// readReport returns the content of a service's pipe without the snapshots, which it publishes. It calls onStart after
// startMark.
func (a Action) readReport(pipe io.Reader, onStart func()) (text []byte, _ error) {
	limited := &io.LimitedReader{R: pipe}
	lines := bufio.NewReader(limited)
	for {
		limited.N = maxReport
		line, err := lines.ReadBytes('\n')
		var current snapshot
		switch {
		case err == io.EOF:
			return append(text, line...), nil
		case err != nil:
			return nil, err
		case string(line) == startMark:
			text = line
			onStart()
		case json.Unmarshal(line, &current) == nil:
			a.publishOutput(func() (_, _ capture.Output) { return current[0], current[1] })
		}
	}
}
