package guard

import (
	"time"

	"github.com/secgossip/secgossip/pki"
)

// fakeObserver is a RosterObserver that counts its calls.
type fakeObserver struct {
	onChange                    func(before, after *Peer) // may be nil
	replaceable                 []pki.Name                // results of PickReplaceable, in order
	changes, replaced, overlaps int
}

func (o *fakeObserver) NoteRecord(before, after *Peer) {
	o.changes++
	if o.onChange != nil {
		o.onChange(before, after)
	}
}

func (o *fakeObserver) NoteReplacement(*Peer)        { o.replaced++ }
func (o *fakeObserver) NoteConcurrentRun(_, _ *Peer) { o.overlaps++ }

func (o *fakeObserver) PickReplaceable() (name pki.Name) {
	if len(o.replaceable) > 0 {
		name, o.replaceable = o.replaceable[0], o.replaceable[1:]
	}
	return name
}

// newEmptyRoster returns a roster without a local node. onChange may be nil.
func newEmptyRoster(trust *pki.Trust, onChange func(before, after *Peer)) *Roster {
	return NewRoster(trust, "", &fakeObserver{onChange: onChange})
}

// fakeMembers implements Members.
type fakeMembers struct {
	onQuarantine func(member *Peer, err error) // may be nil
	isStarved    bool
}

func (m fakeMembers) IsStarved(time.Time) bool { return m.isStarved }

func (m fakeMembers) QuarantineMember(member *Peer, err error) {
	if m.onQuarantine != nil {
		m.onQuarantine(member, err)
	}
}
