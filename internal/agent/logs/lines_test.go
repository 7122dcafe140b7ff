package logs

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// slowReader is a log destination that blocks while the test holds mu.
type slowReader struct {
	mu   sync.Mutex
	text strings.Builder
}

func (r *slowReader) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(b)
}

func TestStalledReaderDoesNotBlockLogging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader := new(slowReader)
		log := NewLines(Log{Output: reader})
		reader.mu.Lock()
		line := strings.Repeat("x", 1023) + "\n"
		const written = 2 * maxQueueSize / 1024
		for range written {
			_, _ = io.WriteString(log, line) // an unqueued write would block forever
		}
		log.mu.Lock()
		if log.size > maxQueueSize {
			t.Errorf("%d bytes wait, want at most %d", log.size, maxQueueSize)
		}
		log.mu.Unlock()
		reader.mu.Unlock()
		synctest.Wait()
		_, _ = io.WriteString(log, "and on\n")
		log.Close()
		got := reader.text.String()
		before, after, gap := strings.Cut(got, "log lines were dropped here")
		kept := strings.Count(before, line)
		if !gap || kept < written/2 || kept == written || !strings.HasSuffix(after, "and on\n") {
			t.Errorf("%d of %d lines came, and then %q", kept, written, after)
		}
	})
}

// fullDisk is a writer that always fails.
type fullDisk struct{ attempts int }

func (b *fullDisk) Write([]byte) (int, error) {
	b.attempts++
	return 0, errors.New("no space left on device")
}

func TestLoggingContinuesAfterWriteErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := new(fullDisk)
		log := NewLines(Log{Output: to})
		for range 3 {
			if _, err := io.WriteString(log, "line\n"); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Second)
		}
		log.Close()
		if to.attempts != 3 {
			t.Errorf("%d lines were tried, want 3", to.attempts)
		}
	})
}

// writes records each Write call. The calls block until start is closed.
type writes struct {
	start chan struct{}
	texts []string
}

func (w *writes) Write(b []byte) (int, error) {
	<-w.start
	w.texts = append(w.texts, string(b))
	return len(b), nil
}

func TestLinesOfABurstAreWrittenTogetherAndWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &writes{start: make(chan struct{})}
		log := NewLines(Log{Output: to})
		var want string
		for i := range 100 {
			line := fmt.Sprintf("line %d %s\n", i, strings.Repeat("x", 100))
			want += line
			_, _ = io.WriteString(log, line)
		}
		close(to.start)
		log.Close()
		if got := strings.Join(to.texts, ""); got != want {
			t.Errorf("got %q", got)
		}
		if len(to.texts) > 4 {
			t.Errorf("100 lines of 110 bytes took %d writes, want 3 or 4", len(to.texts))
		}
		for _, text := range to.texts {
			if len(text) > maxWriteSize || !strings.HasSuffix(text, "\n") {
				t.Errorf("%d bytes at once, up to %q", len(text), text[len(text)-5:])
			}
		}
	})
}
