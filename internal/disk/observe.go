package disk

import "sync/atomic"

// observer is the hook that Observe installs. It is nil outside of tests.
var observer atomic.Pointer[func(step string) error]

// Observe is a test hook. Until stop is called, transactions call f before each step that changes the disk. f
// can copy the folder to capture the state after a crash. If f returns an error, the step is skipped and
// fails with that error.
func Observe(f func(step string) error) (stop func()) {
	observer.Store(&f)
	return func() { observer.Store(nil) }
}

// takeStep calls the Observe hook and then performs one step of a transaction.
func (t *transaction) takeStep(name string, do func() error) error {
	if f := observer.Load(); f != nil {
		if err := (*f)(name); err != nil {
			return err
		}
	}
	return do()
}
