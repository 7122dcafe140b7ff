package action

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
)

const (
	maxOutput = 4 << 10
	// outputWaitTimeout is how long to wait for output after a command has exited. A service that the command
	// started may keep the pipe open forever.
	outputWaitTimeout = time.Second
)

// runAndCollect runs cmd and returns the end of its output. A process that cmd leaves in the background can keep
// writing, and its later output is discarded.
func runAndCollect(cmd *exec.Cmd) ([]byte, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	var output tailBuffer
	copied := make(chan error)
	go func() {
		_, err := io.Copy(&output, reader)
		copied <- err
	}()
	cmd.Stdout, cmd.Stderr = writer, writer
	err = cmd.Run()
	writer.Close()
	_ = reader.SetReadDeadline(time.Now().Add(outputWaitTimeout))
	if errors.Is(<-copied, os.ErrDeadlineExceeded) && discardOutput(reader) != nil {
		note := problem.JoinFix("a background process dies at its next output", "redirect its output")
		_, _ = io.WriteString(&output, "\n"+note+"\n")
	}
	return output.text, err
}

// discardOutput starts a process that reads pipe until its last writer exits. Without a reader, SIGPIPE would kill a
// service at its next line. The process has its own session, because the service may outlive this process.
func discardOutput(pipe *os.File) error {
	cmd := exec.Command("/bin/sh", "-c", "command -v cat && { cat <&3 & }")
	cmd.Dir, cmd.Env, cmd.ExtraFiles = "/", []string{pathVariable}, []*os.File{pipe}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := syscall.SetNonblock(int(pipe.Fd()), false); err != nil {
		return err
	}
	return cmd.Run()
}

// tailBuffer is a writer that keeps the last maxOutput bytes.
type tailBuffer struct{ text []byte }

func (b *tailBuffer) Write(p []byte) (int, error) {
	b.text = append(b.text, p...)
	if more := len(b.text) - maxOutput; more > 0 {
		b.text = b.text[:copy(b.text, b.text[more:])]
	}
	return len(p), nil
}
