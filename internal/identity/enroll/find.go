package enroll

import (
	"bytes"
	"errors"
	"fmt"
)

var (
	// ErrNone is returned if a text does not contain the prefix of an invitation.
	ErrNone = fmt.Errorf("%w: expected text that starts with %s", ErrInvitation, prefix)
	// ErrIncompleteInvitation is returned if a text contains only a truncated or altered invitation.
	ErrIncompleteInvitation = fmt.Errorf("%w: it is incomplete or was altered", ErrInvitation)
	// ErrSeveral is returned if a text contains different invitations.
	ErrSeveral = fmt.Errorf("%w: the input contains several invitations; enter only the one for this host",
		ErrInvitation)
)

// minTextLength is a lower bound for the length of an invitation, because a digit holds less than 6 bits.
const minTextLength = len(prefix) + fixedSize*8/6

// Find returns the invitation in a text that other programs may have wrapped, quoted or re-encoded. It
// ignores all bytes except letters, digits and underscores, and uses the checksum to find the end of the
// invitation. The error never quotes the text.
func Find(text []byte) (Invitation, error) {
	plain := make([]byte, 0, len(text))
	for _, c := range text {
		if c == '_' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' {
			plain = append(plain, c)
		}
	}
	err := ErrNone
	var found []byte
	var invitation Invitation
	for rest := plain; ; rest = rest[len(prefix):] {
		begin := bytes.Index(rest, []byte(prefix))
		if begin < 0 {
			break
		}
		rest = rest[begin:]
		end := min(len(rest), MaxTextLength)
		// An invitation has no underscore after its prefix, so the candidate ends before the next underscore.
		if next := bytes.IndexByte(rest[len(prefix):], '_'); next >= 0 {
			end = min(end, len(prefix)+next)
		}
		parsed, size, wrong := parseLeadingInvitation(rest[:end])
		switch {
		case wrong != nil:
			if found == nil && (errors.Is(err, ErrNone) || !errors.Is(wrong, ErrIncompleteInvitation)) {
				err = wrong
			}
		case found == nil:
			found, invitation, err = rest[:size], parsed, nil
		case !bytes.Equal(found, rest[:size]):
			return Invitation{}, ErrSeveral
		}
	}
	return invitation, err
}

// parseLeadingInvitation returns the invitation at the start of text, and its length.
func parseLeadingInvitation(text []byte) (Invitation, int, error) {
	for size := minTextLength; size <= len(text); size++ {
		raw, err := decodeLine(string(text[:size]))
		if err != nil {
			continue
		}
		invitation, err := parseInvitation(raw)
		return invitation, size, err
	}
	return Invitation{}, 0, ErrIncompleteInvitation
}
