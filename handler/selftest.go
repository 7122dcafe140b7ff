package handler

import "github.com/secgossip/secgossip/handler/internal/sandbox"

// selfTests has one self-test done for all handlers that are confined the same way: each takes
// 0.2 s, and whoever reloads the agent waits.
type selfTests struct{ results []selfTest }

type selfTest struct {
	confine *sandbox.Confinement
	layers  []Layer
	err     error
}

// testConfinement returns the outcome for a confinement.
func (t *selfTests) testConfinement(confine *sandbox.Confinement) ([]Layer, error) {
	for _, one := range t.results {
		if confine.TakeSelfTest(one.confine) {
			return one.layers, one.err
		}
	}
	layers, err := confine.SelfTest()
	t.results = append(t.results, selfTest{confine, layers, err})
	return layers, err
}
