package rpc

import (
	"cmp"
	"net/http"
)

// RevocationsHeader is an HTTP header in the agent's responses. Its value changes whenever the agent's
// revocations change. Clients then fetch the revocations, so that they do not call an evicted agent.
const RevocationsHeader = "Secgossip-Revocations"

// NoRevocations is the value of RevocationsHeader if the agent has no revocations.
const NoRevocations = "none"

// WithRevocationsHeader adds RevocationsHeader to the responses of next. state returns the header value, or "" if
// there are no revocations.
func WithRevocationsHeader(next http.Handler, state func() string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(&revocationsWriter{ResponseWriter: w, state: state}, r)
	})
}

// revocationsWriter sets RevocationsHeader just before the response is written, because the call itself may
// add a revocation.
type revocationsWriter struct {
	http.ResponseWriter
	state func() string // nil after the header has been set
}

func (w *revocationsWriter) setHeaderOnce() {
	if w.state != nil {
		w.Header().Set(RevocationsHeader, cmp.Or(w.state(), NoRevocations))
		w.state = nil
	}
}

func (w *revocationsWriter) WriteHeader(status int) {
	w.setHeaderOnce()
	w.ResponseWriter.WriteHeader(status)
}

func (w *revocationsWriter) Write(b []byte) (int, error) {
	w.setHeaderOnce()
	return w.ResponseWriter.Write(b)
}

// Flush sends the header of a stream before its first message.
func (w *revocationsWriter) Flush() {
	w.setHeaderOnce()
	w.ResponseWriter.(http.Flusher).Flush() // the wrapped timedWriter implements Flusher
}

// Unwrap returns the wrapped writer for http.ResponseController.
func (w *revocationsWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
