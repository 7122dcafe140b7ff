package sandbox

import (
	"errors"
	"os"
)

// pipe has one end for the agent and one for the program.
type pipe struct{ agentEnd, childEnd *os.File }

func (p pipe) close() {
	p.agentEnd.Close()
	p.childEnd.Close()
}

// runPipes connects a run to the agent. Standard output and standard error are separate
// because only the first answers a query.
type runPipes struct{ stdin, stdout, stderr, control pipe }

func newRunPipes(owner account) (*runPipes, error) {
	var p runPipes
	var failed [4]error
	p.stdin.childEnd, p.stdin.agentEnd, failed[0] = os.Pipe()
	p.stdout.agentEnd, p.stdout.childEnd, failed[1] = os.Pipe()
	p.stderr.agentEnd, p.stderr.childEnd, failed[2] = os.Pipe()
	p.control, failed[3] = newControl()
	err := errors.Join(failed[:]...)
	for _, file := range []*os.File{p.stdin.childEnd, p.stdout.childEnd, p.stderr.childEnd} {
		if err == nil {
			err = owner.chownFile(file)
		}
	}
	if err != nil {
		p.close()
		return nil, err
	}
	return &p, nil
}

// closeChildEnds closes the program's ends, once the shim has them.
func (p *runPipes) closeChildEnds() {
	for _, pipe := range []pipe{p.stdin, p.stdout, p.stderr, p.control} {
		pipe.childEnd.Close()
	}
}

func (p *runPipes) close() {
	for _, pipe := range []pipe{p.stdin, p.stdout, p.stderr, p.control} {
		pipe.close() // Nil and closed files are harmless.
	}
}
