package disk

import "sync/atomic"

// observer is the hook that SetStepHook installs. It is nil outside of tests.
var observer atomic.Pointer[func(step string) error]

// SetStepHook is a test hook. Until stop is called, transactions call f before each step that changes the disk. f
// can copy the folder to capture the state after a crash. If f returns an error, the step is skipped and
// fails with that error.
func SetStepHook(f func(step string) error) (stop func()) {
	observer.Store(&f)
	return func() { observer.Store(nil) }
}

// runHookedStep calls the SetStepHook hook and then performs one step of a transaction.
func (t *transaction) runHookedStep(name string, do func() error) error {
	if f := observer.Load(); f != nil {
		if err := (*f)(name); err != nil {
			return err
		}
	}
	return do()
}
