package eventcmd

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/reply"
	"github.com/secgossip/secgossip/rpcauth"
)

// NewRespondCmd returns the command `respond`.
func NewRespondCmd(e *cli.Env) *cobra.Command {
	return acceptPayloadArgument(&cobra.Command{
		Use:   "respond ID [PAYLOAD]",
		Short: "Answer a query on behalf of the agent's host",
		Example: `  # Answer a query with 0.42
  secgossip respond 6e1f0a2b4c5d6e7f8091a2b3c4d5e6f7 0.42`,
	}, func(cmd *cobra.Command, id string, args []string) error {
		if raw, err := hex.DecodeString(id); err != nil || len(raw) != len(rpcauth.QueryID{}) {
			return fmt.Errorf("%w: query ID %.40q: expected 32 hexadecimal digits, as shown by `secgossip stream`",
				session.ErrUsage, id)
		}
		payload, err := readPayload(e, args, reply.MaxPayload)
		if err != nil {
			return err
		}
		return e.CallAgent(cmd.Context(), func(ctx context.Context, s *session.Session) error {
			if _, err := s.RespondQuery(ctx,
				&secgossipv1.RespondQueryRequest{QueryId: id, Payload: payload}); err != nil {
				return err
			}
			e.RecordChange("the response to query %s was sent", id)
			return e.PrintResult(struct {
				QueryID string `json:"query_id"`
			}{id}, func(w io.Writer) { fmt.Fprintln(w, "Response sent") })
		})
	})
}
