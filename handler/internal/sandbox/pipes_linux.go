package sandbox

import (
	"errors"
	"os"
)

// pipe holds the two ends of a pipe or socket pair between the agent and a run.
type pipe struct{ agentEnd, childEnd *os.File }

// runPipes connects a run to the agent. Standard output and standard error are separate, because only
// standard output answers a query.
type runPipes struct{ stdin, stdout, stderr, control pipe }

func newRunPipes(owner account) (*runPipes, error) {
	var p runPipes
	var failed [4]error
	p.stdin.childEnd, p.stdin.agentEnd, failed[0] = os.Pipe()
	p.stdout.agentEnd, p.stdout.childEnd, failed[1] = os.Pipe()
	p.stderr.agentEnd, p.stderr.childEnd, failed[2] = os.Pipe()
	p.control, failed[3] = newControlSocket()
	err := errors.Join(failed[:]...)
	for _, file := range []*os.File{p.stdin.childEnd, p.stdout.childEnd, p.stderr.childEnd} {
		if err == nil {
			err = owner.chownFile(file)
		}
	}
	if err != nil {
		p.closePipes()
		return nil, err
	}
	return &p, nil
}

// closeChildEnds closes the agent's copies of the child's ends, after the shim has inherited them.
func (p *runPipes) closeChildEnds() {
	for _, pipe := range []pipe{p.stdin, p.stdout, p.stderr, p.control} {
		pipe.childEnd.Close()
	}
}

func (p *runPipes) closePipes() {
	p.closeChildEnds()
	for _, pipe := range []pipe{p.stdin, p.stdout, p.stderr, p.control} {
		pipe.agentEnd.Close() // safe for nil and closed files
	}
}
