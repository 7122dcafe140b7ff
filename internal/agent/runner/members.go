package runner

import (
	"encoding/json"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"sync"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/snapshot"
)

// memberList holds the members that handlers read from SECGOSSIP_MEMBERS. It is built from the member events
// of the network process, which the runner cannot verify.
type memberList struct {
	agent map[string]string // section "agent" of the snapshot

	mu      sync.Mutex
	tags    map[string]string // tags of the local node
	members map[string]snapshot.Member
	text    []byte // encoded snapshot; nil if it is outdated
}

// maxListedMembers limits the size of the list. No cluster has this many members, including failed and
// departed members.
const maxListedMembers = 8192

// statusByEventKind maps an event kind to the member's new status. A reap removes the member, and other kinds do
// not change the status.
var statusByEventKind = map[handler.Kind]string{
	handler.KindMemberJoin: "alive", handler.KindMemberUpdate: "alive", handler.KindMemberLeave: "left",
	handler.KindMemberFailed: "failed", handler.KindMemberEvict: "evicted",
}

// noteMemberEvent applies a member event to the entry of m.
func (l *memberList) noteMemberEvent(kind handler.Kind, m link.Member) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = nil
	status, known := statusByEventKind[kind]
	if kind == link.EventRememberedMembers {
		status, known = m.Status, true
	}
	switch _, listed := l.members[m.Name]; {
	case kind == handler.KindMemberReap:
		delete(l.members, m.Name)
	case !known || !listed && len(l.members) >= maxListedMembers:
	default:
		if l.members == nil {
			l.members = make(map[string]snapshot.Member)
		}
		member := snapshot.Member{Name: m.Name, Port: m.Port, Status: status, State: m.State, Tags: m.Tags}
		if addr, ok := netip.AddrFromSlice(m.Addr); ok {
			member.Addr = addr.Unmap().String()
		}
		l.members[m.Name] = member
	}
}

// setTags sets the tags of the local node. The caller must not modify the map afterwards.
func (l *memberList) setTags(tags map[string]string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tags, l.text = tags, nil
}

// localTags returns the tags of the local node. The caller must not modify the map.
func (l *memberList) localTags() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tags
}

// snapshotMembers returns the content of the SECGOSSIP_MEMBERS file.
func (l *memberList) snapshotMembers() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.text != nil {
		return l.text
	}
	gossip, count := make(map[string]string), make(map[string]int)
	s := snapshot.Snapshot{
		Members: []snapshot.Member{},
		Info:    map[string]map[string]string{"agent": l.agent, "tags": l.tags, "gossip": gossip},
	}
	for _, name := range slices.Sorted(maps.Keys(l.members)) {
		s.Members = append(s.Members, l.members[name])
		count[l.members[name].Status]++
	}
	gossip["members"] = strconv.Itoa(len(s.Members))
	for _, status := range []string{"left", "failed", "evicted"} {
		gossip[status] = strconv.Itoa(count[status])
	}
	l.text, _ = json.Marshal(s) // strings and numbers always encode
	return l.text
}
