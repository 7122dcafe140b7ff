package enroll

import (
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
)

// errChannel is returned if a request was signed for another connection.
var errChannel = errors.New("request: made for another connection")

// Serve runs the keeper's side of an enrollment on a connection whose preamble matched v. trust has the root
// certificate and the trust lists for the host. issue must verify the signatures of the request and return the
// answer. knock returns the cluster's knock secret, the key of connection preambles, which Serve sends to an enrolled
// node and then wipes.
func Serve(conn Conn, v Verifier, trust *pki.Trust, now time.Time, issue func(*Request) (*Answer, error),
	knock func() ([]byte, error),
) error {
	channel, err := channelBindingOf(conn)
	if err != nil {
		return err
	}
	proof := [32]byte(computeProof(v.KeeperKey, channel[:]))
	hello, err := cose.Marshal(welcome{Proof: proof, Root: trust.Root(), Millis: uint64(now.UnixMilli())})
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
	if answer.Refusal != Granted {
		return writeMessage(conn, reply)
	}
	// One write puts the end of the answer and the begin of the lists into one TLS record. So an attacker who cuts
	// the connection there cannot hide the lists from the host.
	message := appendMessage(nil, reply)
	written, err := conn.Write(appendTrustLists(message, trust.TrustLists()))
	if written >= len(message) {
		return nil // an earlier release does not read the lists, and a later release repeats its request
	}
	return err
}
