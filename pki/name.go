package pki

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// maxName is the maximum length of a name in bytes. It is the limit of a DNS label (RFC 1035, section 2.3.4),
// so that a host name can be a node name and a DNS subject.
const maxName = 63

// Name is the name of a node, a client, an issuer or a cluster.
type Name string

// ParseName validates a name. The name must match [a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])? and must not have two
// dots in a row, which certificates do not allow. Names are never normalized, so that each identity has only
// one spelling. The error does not contain the name.
func ParseName(s string) (Name, error) {
	switch {
	case s == "":
		return "", errors.New("a name must not be empty")
	case len(s) > maxName:
		return "", fmt.Errorf("a name of %d bytes is too long; the limit is %d", len(s), maxName)
	case strings.IndexFunc(s, func(r rune) bool { return !isAlphanumeric(r) && r != '.' && r != '-' }) >= 0:
		return "", errors.New("a name may contain only a-z, 0-9, '.' and '-'")
	case !isAlphanumeric(rune(s[0])) || !isAlphanumeric(rune(s[len(s)-1])):
		return "", errors.New("a name must begin and end with a letter or digit")
	case strings.Contains(s, ".."):
		return "", errors.New("a name must not contain two dots in a row")
	}
	return Name(s), nil
}

func isAlphanumeric(r rune) bool { return 'a' <= r && r <= 'z' || '0' <= r && r <= '9' }

// Kind is the type of an identity: node or client. The numbers are encoded in credentials.
type Kind uint8

const (
	KindNode   Kind = 1 // runs an agent
	KindClient Kind = 2 // calls agents
)

func (k Kind) String() string {
	switch k {
	case KindNode:
		return classNode
	case KindClient:
		return classClient
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Role is a privilege of a node in addition to membership.
type Role string

// RoleKeeper allows a node to start epochs (generations of the gossip key) and to issue certificates.
const RoleKeeper Role = "keeper"

// Limits for the number of roles and the length of a role. They keep a credential below MaxCredential. Only
// one role exists today.
const (
	maxRoles      = 4
	maxRoleLength = 16
)

// ParseRole returns the role named s. It rejects unknown roles, because a misspelled role would be signed and
// then silently have no effect.
func ParseRole(s string) (Role, error) {
	if Role(s) != RoleKeeper {
		return "", fmt.Errorf("unknown role %q; the only role is %q", s, RoleKeeper)
	}
	return RoleKeeper, nil
}

// checkRoles checks that the roles in a credential are within the limits, sorted and unique. It accepts unknown roles,
// which allow nothing. A later release can therefore add a role without splitting the cluster.
func checkRoles(roles []Role) error {
	if len(roles) > maxRoles {
		return fmt.Errorf("%d roles, the limit is %d", len(roles), maxRoles)
	}
	for i, role := range roles {
		if _, err := ParseName(string(role)); err != nil || len(role) > maxRoleLength {
			return errors.New("a role is not a short name")
		}
		if i > 0 && roles[i-1] >= role {
			return errors.New("the roles are not sorted")
		}
	}
	return nil
}

// rolesToSign returns a sorted copy of roles. It rejects unknown roles and duplicates.
func rolesToSign(roles []Role) ([]Role, error) {
	sorted := slices.Clone(roles)
	slices.Sort(sorted)
	for _, role := range sorted {
		if _, err := ParseRole(string(role)); err != nil {
			return nil, err
		}
	}
	return sorted, checkRoles(sorted)
}
