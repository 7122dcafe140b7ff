package pace

// WakeLoop signals the loop that receives from c, and never blocks. c must have a buffer of one, so that
// several signals merge into one pending signal.
func WakeLoop(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
