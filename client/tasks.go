package client

import "sync"

// taskGroup are goroutines that a client has started. Close waits for them.
type taskGroup struct {
	mu       sync.Mutex
	isClosed bool
	running  sync.WaitGroup
}

// runTask runs a task in a goroutine of its own. It reports false, and runs nothing, after stopTasks.
func (t *taskGroup) runTask(task func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.isClosed {
		t.running.Go(task)
	}
	return !t.isClosed
}

// stopTasks lets no other task begin, and waits for those that run.
func (t *taskGroup) stopTasks() {
	t.mu.Lock()
	t.isClosed = true
	t.mu.Unlock()
	t.running.Wait()
}
