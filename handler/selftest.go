package handler

import "github.com/secgossip/secgossip/handler/internal/sandbox"

// selfTests shares one self-test among handlers with identical sandboxes, because each test takes 0.2 s and
// delays a reload.
type selfTests struct{ results []selfTest }

type selfTest struct {
	confine *sandbox.Confinement
	layers  []Layer
	err     error
}

// testConfinement returns the result of an earlier test of an identical sandbox, or runs the self-test.
func (t *selfTests) testConfinement(confine *sandbox.Confinement) ([]Layer, error) {
	for _, result := range t.results {
		if confine.TakeSelfTest(result.confine) {
			return result.layers, result.err
		}
	}
	layers, err := confine.SelfTest()
	t.results = append(t.results, selfTest{confine, layers, err})
	return layers, err
}
