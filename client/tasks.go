package client

import "sync"

// taskGroup tracks the goroutines of a client, so that Close can wait for them.
type taskGroup struct {
	mu       sync.Mutex
	isClosed bool
	tasks    sync.WaitGroup
}

// runTask runs task in a new goroutine. After stopTasks, it runs nothing and returns false.
func (t *taskGroup) runTask(task func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.isClosed {
		t.tasks.Go(task)
	}
	return !t.isClosed
}

// stopTasks prevents new tasks and waits for the running tasks.
func (t *taskGroup) stopTasks() {
	t.mu.Lock()
	t.isClosed = true
	t.mu.Unlock()
	t.tasks.Wait()
}
