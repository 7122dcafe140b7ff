package link

// LateRun is an event that ran after a later event of the same name.
type LateRun struct {
	Name    string
	EventID string // in hexadecimal digits
}
