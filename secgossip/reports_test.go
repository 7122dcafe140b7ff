package secgossip

import (
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// aboutOneEvent returns a question about an event.
func aboutOneEvent() []byte { return question.Report{IDs: make([]outcome.ID, 1)}.Request().Payload }

// aboutDeploy returns a question about the value deploy.
func aboutDeploy() []byte { return question.Value{Name: "deploy"}.Request().Payload }

func TestQuestionDoesNotWaitForAHostThatIsTooOld(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, old := c.host("a"), c.host("old")
		old.setVersion(wire.ReportMinor - 1)
		old.start().join(a.start())
		c.settle()
		ops := c.client("ops", "admin")
		for name, expected := range map[string][]string{rpcauth.WaitQuery: {"old"}, rpcauth.RootQuery: nil} {
			raw := ops.signQuery(a, name, func(r *rpcauth.QueryRequest) { r.Payload = aboutOneEvent() })
			asked := must(a.node.Ask(raw, ops.publicKey()))(t)
			got := collect(asked, time.Now())
			isNamed := slices.Equal(asked.OutdatedTargets, expected) && slices.Equal(asked.Missing(), expected)
			if !isNamed || len(got.answers) != 2-len(expected) {
				t.Errorf("%s: got %v and the outdated hosts %q, expected %q", name, got, asked.OutdatedTargets, expected)
			}
		}
	})
}
