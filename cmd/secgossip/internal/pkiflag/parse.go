package pkiflag

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// ParseName parses the name in a flag or an argument, and returns a usage error if it is invalid.
func ParseName(label, text string) (pki.Name, error) {
	if text == "" {
		return "", fmt.Errorf("%w: %s is missing", session.ErrUsage, label)
	}
	name, err := pki.ParseName(text)
	if err != nil {
		return "", fmt.Errorf("%w: invalid %s: %w", session.ErrUsage, label, err)
	}
	return name, nil
}

// ClientRPC returns the RPC address to store in the home of a new client.
func ClientRPC(e *cli.Env) string { return cmp.Or(e.RPCAddr, cli.DefaultRPC) }

// ParseGrants parses the values of --grant. It returns a usage error if a value is invalid, or if the token of one of
// the clients would be too long.
func ParseGrants(texts []string, clients ...pki.Name) ([]rpcauth.Grant, error) {
	for _, text := range texts {
		if strings.Contains(text, ",") {
			return nil, problem.New(fmt.Errorf("%w: --grant %.64q: expected a single grant", session.ErrUsage, text),
				"use the flag once for each grant, as in --grant event:deploy --grant monitor")
		}
		if _, err := rpcauth.ParseGrant(text); err != nil {
			return nil, problem.New(fmt.Errorf("%w: --grant: %w", session.ErrUsage, err),
				"to allow one event, write --grant event:NAME")
		}
	}
	grants, err := rpcauth.ParseGrants(texts)
	if err != nil {
		return nil, fmt.Errorf("%w: --grant: %w", session.ErrUsage, err)
	}
	for _, client := range clients {
		if err := rpcauth.CheckTokenSize(client, grants); err != nil {
			return nil, problem.New(fmt.Errorf("%w: --grant: %w", session.ErrUsage, err),
				"combine several grants with a wildcard, as in --grant 'event:deploy-*'")
		}
	}
	return grants, nil
}

// CheckLifetime returns a usage error if a certificate lifetime is too short. There is no upper limit, because a
// certificate ends with its issuer at the latest.
func CheckLifetime(life time.Duration) error {
	if life < pki.MinLife {
		return fmt.Errorf("%w: --life %s: must be at least %s", session.ErrUsage, life, pki.MinLife)
	}
	return nil
}

// ParseRole parses the value of --role, and reports whether it names a keeper.
func ParseRole(role string) (isKeeper bool, err error) {
	if role != "" && role != string(pki.RoleKeeper) {
		return false, fmt.Errorf("%w: --role %q: the only role is keeper", session.ErrUsage, role)
	}
	return role != "", nil
}
