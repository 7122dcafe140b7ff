package console

import (
	"encoding/json"
	"unicode/utf8"
)

// Outputs collects the output of jobs for --json, by host.
type Outputs map[string]hostOutput

// Chunk is a part of a stream.
type Chunk struct {
	Text         []byte
	SkippedBytes uint64 // bytes that belong to this part, but were not sent
}

// hostOutput holds the output of all runs of one host.
type hostOutput struct {
	stdout, stderr []byte
	skippedBytes   uint64
}

// Add appends to the output of a host. It does nothing if o is nil.
func (o Outputs) Add(node string, stdout, stderr Chunk) {
	if o == nil {
		return
	}
	output := o[node]
	output.stdout = append(output.stdout, stdout.Text...)
	output.stderr = append(output.stderr, stderr.Text...)
	output.skippedBytes += stdout.SkippedBytes + stderr.SkippedBytes
	o[node] = output
}

// MarshalJSON implements json.Marshaler. A stream that is not UTF-8 also appears in Base64, because a JSON string
// cannot hold its bytes.
func (h hostOutput) MarshalJSON() ([]byte, error) {
	view := struct {
		Stdout       string `json:"stdout"`
		Stderr       string `json:"stderr"`
		BinaryStdout []byte `json:"stdout_base64,omitempty"`
		BinaryStderr []byte `json:"stderr_base64,omitempty"`
		SkippedBytes uint64 `json:"skipped_bytes"`
	}{Stdout: string(h.stdout), Stderr: string(h.stderr), SkippedBytes: h.skippedBytes}
	if !utf8.Valid(h.stdout) {
		view.BinaryStdout = h.stdout
	}
	if !utf8.Valid(h.stderr) {
		view.BinaryStderr = h.stderr
	}
	return json.Marshal(view)
}
