package action

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
)

// outputWaitTimeout is how long to wait for output after a command has exited. A service that the command
// started may keep the pipe open forever.
const outputWaitTimeout = time.Second

// outputPipe copies an output stream of a command to a writer.
type outputPipe struct {
	reader, writer *os.File
	guardReader    *os.File // a separate open file, because a file that a child inherits loses its deadlines
	target         io.Writer
	copyErrCh      chan error
}

// openOutputPipe starts to copy a new pipe to target. owner is nil for the current user. The caller must call finish.
func openOutputPipe(target io.Writer, owner *syscall.Credential) (*outputPipe, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	guardReader, err := os.Open(descriptorPath("self", int(writer.Fd())))
	if err != nil {
		reader.Close()
		writer.Close()
		return nil, err
	}
	if owner != nil {
		_ = writer.Chown(int(owner.Uid), int(owner.Gid)) // only a command that opens /dev/stderr needs this
	}
	p := &outputPipe{
		reader: reader, writer: writer, guardReader: guardReader, target: target, copyErrCh: make(chan error),
	}
	go func() {
		_, err := io.Copy(target, reader)
		p.copyErrCh <- err
	}()
	return p, nil
}

// finish waits for the remaining output. A process that the command leaves in the background can keep writing, and
// its later output is discarded.
func (p *outputPipe) finish() {
	defer p.reader.Close()
	p.guardReader.Close()
	p.writer.Close()
	_ = p.reader.SetReadDeadline(time.Now().Add(outputWaitTimeout))
	if errors.Is(<-p.copyErrCh, os.ErrDeadlineExceeded) && discardOutput(p.reader) != nil {
		note := problem.JoinFix("a background process dies at its next output", "redirect its output")
		_, _ = io.WriteString(p.target, "\n"+note+"\n")
	}
}

// runAndCollect calls runGuarded, and copies the output. If stdout equals stderr, the streams share one pipe.
func (a Action) runAndCollect(ctx context.Context, cmd *exec.Cmd, stdout, stderr io.Writer) error {
	outPipe, err := openOutputPipe(stdout, cmd.SysProcAttr.Credential)
	if err != nil {
		return err
	}
	defer outPipe.finish()
	errPipe := outPipe
	if stderr != stdout {
		errPipe, err = openOutputPipe(stderr, cmd.SysProcAttr.Credential)
		if err != nil {
			return err
		}
		defer errPipe.finish()
	}
	cmd.Stdout = outPipe.writer
	cmd.Stderr = errPipe.writer
	return a.runGuarded(ctx, cmd, outPipe.guardReader, errPipe.guardReader)
}

// discardOutput starts a process that reads pipe until its last writer exits. Without a reader, SIGPIPE would kill a
// service at its next line.
func discardOutput(pipe *os.File) error {
	if err := syscall.SetNonblock(int(pipe.Fd()), false); err != nil {
		return err
	}
	return newHelperCommand("command -v cat && { cat <&3 & }", pipe).Run()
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
