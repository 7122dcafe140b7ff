package link

// LateRun describes an event whose handlers ran after those of a newer event with the same name.
type LateRun struct {
	Name    string
	EventID string // in hexadecimal digits
}
