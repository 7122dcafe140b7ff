package enroll

import (
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
)

// errChannel is returned if a request was signed for another connection.
var errChannel = errors.New("request: made for another connection")

// Serve runs the keeper's side of an enrollment on a connection whose preamble matched v. root is the root
// certificate in DER. issue must verify the signatures of the request and return the answer. knock returns
// the cluster's knock secret, the key of connection preambles, which Serve sends to an enrolled node and then
// wipes.
func Serve(conn Conn, v Verifier, root []byte, now time.Time, issue func(*Request) (*Answer, error), knock func() ([]byte, error)) error {
	channel, err := channelBindingOf(conn)
	if err != nil {
		return err
	}
	hello, err := cose.Marshal(welcome{Proof: [32]byte(computeProof(v.KeeperKey, channel[:])), Root: root, Millis: uint64(now.UnixMilli())})
	if err != nil {
		return err
	}
	if err := writeMessage(conn, hello); err != nil {
		return err
	}
	raw, err := readMessage(conn)
	if err != nil {
		return fmt.Errorf("reading a request: %w", err)
	}
	request, err := ParseRequest(raw)
	if err != nil {
		return err
	}
	if request.Channel != channel {
		return errChannel
	}
	answer, err := issue(request)
	if err != nil {
		return err
	}
	if answer.Refusal == Granted && len(answer.Credential) > 0 {
		if answer.KnockSecret, err = knock(); err != nil {
			return err
		}
		defer clear(answer.KnockSecret)
		if err := maskKnockSecret(conn, answer.KnockSecret); err != nil {
			return err
		}
	}
	reply, err := answer.Append(nil)
	if err != nil {
		return err
	}
	return writeMessage(conn, reply)
}
