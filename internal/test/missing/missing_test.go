package missing

import (
	"runtime"
	"sync"
	"testing"
)

// recorder stores how a test has ended.
type recorder struct {
	testing.TB
	end string
}

func (r *recorder) Fatalf(string, ...any) { r.end = "failed"; runtime.Goexit() }
func (r *recorder) Skipf(string, ...any)  { r.end = "skipped"; runtime.Goexit() }

func TestSkipFailsOnlyOnACompleteMachine(t *testing.T) {
	for machine, want := range map[string]string{"": "skipped", "complete": "failed"} {
		t.Setenv("TEST_MACHINE", machine)
		r := &recorder{TB: t}
		var test sync.WaitGroup
		test.Go(func() { Skipf(r, "needs a program") })
		test.Wait()
		if r.end != want {
			t.Errorf("TEST_MACHINE=%s: the test has %s, want %s", machine, r.end, want)
		}
	}
}
