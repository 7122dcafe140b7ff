package rpc

import "net/http"

// RevocationsHeader is in each answer of an agent to a client. Its value changes with the revocations that the
// agent knows. Clients fetch them then, so that they call no evicted agent.
const RevocationsHeader = "Secgossip-Revocations"

// NoRevocations is the value of RevocationsHeader when there are none.
const NoRevocations = "none"

// ShowRevocations has the answers of next begin with RevocationsHeader. state returns its value, empty for none.
func ShowRevocations(next http.Handler, state func() string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(&revocationsWriter{ResponseWriter: w, state: state}, r)
	})
}

// revocationsWriter sets the header when the answer begins: the call may have been for a revocation.
type revocationsWriter struct {
	http.ResponseWriter
	state func() string // nil: it is set
}

func (w *revocationsWriter) setHeaderOnce() {
	if w.state == nil {
		return
	}
	value := w.state()
	if value == "" {
		value = NoRevocations
	}
	w.Header().Set(RevocationsHeader, value)
	w.state = nil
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
	w.ResponseWriter.(http.Flusher).Flush() // ours all have it: see timedWriter
}

// Unwrap is for http.ResponseController.
func (w *revocationsWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
