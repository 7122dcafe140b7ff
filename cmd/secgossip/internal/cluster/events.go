package cluster

import (
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// Event is one line in the JSON output of `stream`.
type Event struct {
	SeenAt    time.Time `json:"seen"`
	Type      string    `json:"type"`
	EventID   string    `json:"event_id,omitempty"`
	LTime     uint64    `json:"ltime,omitempty"`
	Name      string    `json:"name,omitempty"`
	Payload   []byte    `json:"payload,omitempty"` // base64 in JSON
	Principal string    `json:"principal,omitempty"`
	Origin    string    `json:"origin,omitempty"` // node that accepted the event from its client
	Members   []Member  `json:"members,omitempty"`
	Epoch     uint64    `json:"epoch,omitempty"`
	Action    string    `json:"action,omitempty"` // install, use or remove
	Reason    string    `json:"reason,omitempty"`
	Keeper    string    `json:"keeper,omitempty"`

	targets *eventTargets // only in a Snapshot; nil if the agent has not recorded them
	arrival string        // see MemberEvent.arrival
}

// EventOf converts an event record of the API.
func EventOf(record *secgossipv1.EventRecord) Event {
	view := Event{SeenAt: record.GetSeen().AsTime()}
	if u := record.GetUser(); u != nil {
		view.Type, view.EventID, view.LTime = "user", u.GetEventId(), u.GetLtime()
		view.Name, view.Payload, view.Principal = u.GetName(), u.GetPayload(), u.GetPrincipal()
		view.Origin = u.GetOrigin()
	}
	if q := record.GetQuery(); q != nil {
		view.Type, view.EventID, view.LTime = "query", q.GetQueryId(), q.GetLtime()
		view.Name, view.Payload, view.Principal = q.GetName(), q.GetPayload(), q.GetPrincipal()
	}
	if e := record.GetEpoch(); e != nil {
		view.Type, view.Epoch, view.Action, view.Reason, view.Keeper = "epoch",
			e.GetNumber(), e.GetAction(), e.GetReason(), e.GetKeeper()
	}
	if m := record.GetMember(); m != nil {
		view.Type, view.arrival = m.GetType(), m.GetArrival()
		view.Members = MembersOf(m.GetMembers())
	}
	return view
}
