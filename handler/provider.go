package handler

import (
	"context"
	"path/filepath"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
)

// kindDiscover is what a provider is told: that addresses are wanted. It is no kind of
// event, and no filter selects it.
const kindDiscover Kind = "discover"

// Provider is a program of the operator's that prints where nodes may be. Only the agent
// runs it, when it looks for nodes; clients that fire events have no say in its input. It
// is checked, tested and confined as a handler is.
type Provider struct {
	arguments []string
	confine   *sandbox.Confinement
	layers    []Layer
}

// NewProvider checks a program and tests its sandbox. It uses what config says about all
// handlers; there is no queue, no journal and no history. The arguments come from the
// operator: every user who may list processes can see them.
func NewProvider(config Config, program string, arguments []string) (*Provider, error) {
	if err := sandbox.CheckMain(); err != nil {
		return nil, err
	}
	spec := Spec{Filters: []Filter{{Kind: kindDiscover}}, Program: filepath.Clean(program)}
	config.Specs = []Spec{spec}
	config.Settings.Input = InputSerf
	config, err := config.withDefaults()
	if err != nil {
		return nil, err
	}
	spec = config.Specs[0]
	p := &Provider{arguments: arguments}
	if p.confine, err = config.confine(spec); err != nil {
		return nil, err
	}
	p.layers, err = p.confine.SelfTest()
	return p, err
}

// Layers returns what confines the program, as its self-test found.
func (p *Provider) Layers() []Layer { return p.layers }

// Run runs the program once, and kills it when its time is over or ctx ends. Of its
// environment, name and tags are this node's.
func (p *Provider) Run(ctx context.Context, name string, tags map[string]string) Result {
	run := newSandboxRun(Settings{Input: InputSerf}, "", Event{Kind: kindDiscover, SelfName: name, SelfTags: tags})
	run.Arguments = p.arguments
	return resultOf(p.confine.Run(ctx, run))
}
