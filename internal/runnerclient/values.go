package runnerclient

import (
	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/link"
)

// SendValues sends the values of the cluster, after the issuers and revocations that the runner needs to verify them.
func (r *Runner) SendValues(values *link.Values) error {
	if err := r.SendTrust(); err != nil {
		return err
	}
	return r.link.Deliver(values)
}

// AnswerValueQuery answers rpcauth.ValueQuery. It returns the state of the handlers for the named value.
func (r *Runner) AnswerValueQuery(name []byte) ([]byte, error) {
	status, err := r.Ask(&link.StatusRequest{Handler: -1})
	if err != nil {
		return nil, err
	}
	progress := &secgossipv1.ValueProgress{Name: string(name)}
	for _, one := range status.Report.Values {
		if one.Shown.GetName() == string(name) {
			progress = one.Shown
		}
	}
	return proto.Marshal(progress)
}
