package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/home"
	files "github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/pki"
)

// ErrOtherNode says that another node answers at the address of an agent than the client's home names there.
// NODE@HOST:PORT as the address names another one.
var ErrOtherNode = errors.New("another node than expected")

const (
	// trustTime bounds how long a call waits for the revocations that an agent shows.
	trustTime = 5 * time.Second
	// trustPause is how long to wait after an agent did not return them.
	trustPause = time.Minute
)

// agentPin is the node that a client means. Threat K19: any other member could answer in its place, and an evicted
// one tell what it likes.
type agentPin struct {
	operator *home.Client
	fetch    func(context.Context, *secgossipv1.FetchTrustRequest) (*secgossipv1.FetchTrustResponse, error)

	fetchMu sync.Mutex // held while revocations are fetched; before mu

	mu           sync.Mutex
	expected     files.Agent
	isOverridden bool      // by the address that the client was given, and the home says otherwise
	pausedUntil  time.Time // until when nothing is fetched
}

func newAgentPin(operator *home.Client, addr string) *agentPin {
	agent, err := files.ParseAgent(addr)
	if err != nil {
		agent = files.Agent{Addr: addr} // the first call says what is wrong with it
	}
	known := files.AgentAt(operator, agent.Addr)
	if agent.Node == "" || agent.Node == known.Node {
		return &agentPin{operator: operator, expected: known}
	}
	return &agentPin{operator: operator, expected: agent, isOverridden: true}
}

// check refuses the node with this certificate, which was verified, if the client means another.
func (c *agentPin) check(cert *x509.Certificate) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	got := cert.Subject.CommonName
	if c.expected.MatchesNode(got) {
		return nil
	}
	return &home.Problem{
		Err: fmt.Errorf("%w: at %s answers %q, and this client expects %q", ErrOtherNode, c.expected.Addr, got, c.expected.Node),
		Next: fmt.Sprintf("if %s is meant, say so once: `--rpc-addr %s@%s`. If the address leads to several nodes: `--rpc-addr '*@%s'`",
			got, got, c.expected.Addr, c.expected.Addr),
	}
}

// checkAnsweringNode stores which node has answered, and the revocations and trust lists of this node. It returns an error
// if these end the node itself.
func (c *agentPin) checkAnsweringNode(call *http.Request, answer *http.Response) error {
	shown := answer.Header.Get(rpc.RevocationsHeader) // agents of earlier releases show nothing
	if shown == "" || answer.StatusCode != http.StatusOK || answer.TLS == nil ||
		call.URL.Path == secgossipv1connect.AgentServiceFetchTrustProcedure || !c.needsFetch(shown) {
		return nil
	}
	c.fetchMu.Lock()
	defer c.fetchMu.Unlock()
	if !c.needsFetch(shown) {
		return nil
	}
	ctx, cancel := context.WithTimeout(call.Context(), trustTime)
	defer cancel()
	trust, err := c.fetch(ctx, new(secgossipv1.FetchTrustRequest))
	if err != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.pausedUntil = time.Now().Add(trustPause)
		return nil
	}
	chain := answer.TLS.PeerCertificates
	c.operator.Trust.AcceptChain(chain, time.Now())
	_ = files.StoreRevocations(c.operator, trust.GetIssuers(), trust.GetRevocations()) // in a home that is read-only they hold for this process
	if _, err := c.operator.Trust.VerifyChain(chain, time.Now(), pki.KindNode); errors.Is(err, pki.ErrRevoked) || errors.Is(err, pki.ErrNotListed) {
		return err
	}
	known := files.Agent{Addr: c.expected.Addr, Node: c.expected.Node, Revocations: shown} // which is written below alone
	if known.Node == "" {
		known.Node = c.patternFor(ctx, chain[0].Subject.CommonName, trust.GetAddresses())
	}
	_ = files.StoreAgent(c.operator, known) // likewise
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expected, c.isOverridden = known, false
	return nil
}

// needsFetch reports whether the agent has something to say that the client does not know.
func (c *agentPin) needsFetch(shown string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	isKnown := shown == rpc.NoRevocations || shown == c.expected.Revocations
	return (c.expected.Node == "" || c.isOverridden || !isKnown) && time.Now().After(c.pausedUntil)
}

// anyNode is the pattern for an address that does not say which node is there.
const anyNode = "*"

// patternFor returns which node the client means from now on at its address, where this one has answered: it alone, if
// the address is its own. A load balancer or a tunnel may lead to another node next time.
func (c *agentPin) patternFor(ctx context.Context, node string, addresses []string) string {
	host, _, err := net.SplitHostPort(c.expected.Addr)
	if err != nil {
		return anyNode
	}
	all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return anyNode
	}
	var own, others []netip.Addr
	for _, at := range all {
		isOwn := at.IsLoopback() && files.LocalNodeName(c.operator) == node || slices.ContainsFunc(addresses, func(text string) bool {
			address, err := netip.ParseAddrPort(text)
			return err == nil && address.Addr().Unmap() == at.Unmap()
		})
		if isOwn {
			own = append(own, at.Unmap())
		} else {
			others = append(others, at.Unmap())
		}
	}
	// A host has an address of each family. A name with more of them may be that of several hosts.
	isShared := slices.ContainsFunc(others, func(other netip.Addr) bool {
		return slices.ContainsFunc(own, func(at netip.Addr) bool { return at.Is4() == other.Is4() })
	})
	if len(own) == 0 || isShared {
		return anyNode
	}
	return node
}

// tlsConfig returns the settings for calls to the node that the client means.
func (c *agentPin) tlsConfig(own func() (*tls.Certificate, error)) *tls.Config {
	config := c.operator.Trust.ClientTLS(own, "", time.Now)
	verify := config.VerifyConnection
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if err := verify(state); err != nil {
			return err
		}
		return c.check(state.PeerCertificates[0])
	}
	return config
}
