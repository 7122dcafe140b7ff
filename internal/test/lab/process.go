package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"
)

// process is an agent process that the lab has started.
type process struct {
	cmd    *exec.Cmd
	doneCh chan struct{} // closed after the process has exited and err is set
	err    error
}

// launch starts an agent that writes to a new log.
func (l *Lab) launch(log string, argv ...string) (*process, error) {
	file, err := os.OpenFile(log, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	defer file.Close() // the agent has its own descriptor
	p := &process{cmd: exec.Command(argv[0], argv[1:]...), doneCh: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = file, file
	// Handlers run in directories below TMPDIR. Keep these inside the lab, so that they are removed even if
	// an agent is killed.
	p.cmd.Env = append(os.Environ(), "TMPDIR="+l.PathOf("scratch"))
	p.cmd.SysProcAttr = processGroupAttr()
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		p.err = p.cmd.Wait()
		close(p.doneCh)
	}()
	return p, nil
}

func (p *process) hasExited() bool {
	select {
	case <-p.doneCh:
		return true
	default:
		return false
	}
}

// leaveTime is how long an agent may take to leave before it is killed.
const leaveTime = 10 * time.Second

// stop interrupts the agent and waits for its exit. It kills the agent after leaveTime.
func (p *process) stop() error {
	if p.hasExited() {
		return fmt.Errorf("ended by itself: %s", p.cmd.ProcessState)
	}
	if err := p.cmd.Process.Signal(os.Interrupt); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return errors.Join(err, p.kill())
	}
	select {
	case <-p.doneCh:
		return p.err
	case <-time.After(leaveTime):
		return errors.Join(errors.New("did not leave in time and was killed"), p.kill())
	}
}

func (p *process) kill() error {
	err := p.cmd.Process.Kill()
	if err == nil {
		<-p.doneCh
	}
	return err
}
