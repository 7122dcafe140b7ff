package runner

import (
	"encoding/json"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"sync"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/snapshot"
)

// memberList holds the members as the latest member events had them, for handlers' runs to
// read. Like the events it is the network process's word.
type memberList struct {
	agent map[string]string // what the snapshot says of this agent

	mu      sync.Mutex
	tags    map[string]string // of this node
	members map[string]snapshot.Member
	text    []byte // the snapshot; nil when it is outdated
}

// maxListedMembers is more members than a cluster has, in whatever state.
const maxListedMembers = 8192

// statusAfter is what a member is after an event about it. One that was reaped is forgotten,
// and other events change no status.
var statusAfter = map[handler.Kind]string{
	handler.KindMemberJoin: "alive", handler.KindMemberUpdate: "alive", handler.KindMemberLeave: "left",
	handler.KindMemberFailed: "failed", handler.KindMemberEvict: "evicted",
}

// noteMemberEvent takes in what an event says about one member.
func (l *memberList) noteMemberEvent(kind handler.Kind, m link.Member) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = nil
	status, known := statusAfter[kind]
	if kind == link.EventKnown {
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
		one := snapshot.Member{Name: m.Name, Port: m.Port, Status: status, State: m.State, Tags: m.Tags}
		if addr, ok := netip.AddrFromSlice(m.Addr); ok {
			one.Addr = addr.Unmap().String()
		}
		l.members[m.Name] = one
	}
}

// setTags takes in the tags of this node, which nobody changes any more.
func (l *memberList) setTags(tags map[string]string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tags, l.text = tags, nil
}

// snapshotMembers returns the file for a run.
func (l *memberList) snapshotMembers() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.text != nil {
		return l.text
	}
	gossip, count := make(map[string]string), make(map[string]int)
	s := snapshot.Snapshot{Members: []snapshot.Member{}, Info: map[string]map[string]string{"agent": l.agent, "tags": l.tags, "gossip": gossip}}
	for _, name := range slices.Sorted(maps.Keys(l.members)) {
		s.Members = append(s.Members, l.members[name])
		count[l.members[name].Status]++
	}
	gossip["members"] = strconv.Itoa(len(s.Members))
	for _, status := range []string{"left", "failed", "evicted"} {
		gossip[status] = strconv.Itoa(count[status])
	}
	l.text, _ = json.Marshal(s) // It has only texts and numbers.
	return l.text
}
