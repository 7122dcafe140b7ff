package handler

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"time"
	"unicode/utf8"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
)

// jsonEvent is the JSON object that a handler with InputJSON reads, followed by a newline. docs/reference/jobs.md
// describes the fields.
type jsonEvent struct {
	Event     string        `json:"event"`
	Name      string        `json:"name,omitempty"`
	ID        string        `json:"id,omitempty"`
	LTime     uint64        `json:"ltime,omitempty"`
	Payload   []byte        `json:"payload,omitempty"` // base64
	Text      string        `json:"text,omitempty"`    // the payload, if it is UTF-8
	Principal string        `json:"principal,omitempty"`
	Token     string        `json:"token,omitempty"`
	Origin    string        `json:"origin,omitempty"`
	ExpiresAt time.Time     `json:"expires,omitzero"`
	Deadline  time.Time     `json:"deadline,omitzero"`
	Members   []jsonMember  `json:"members,omitempty"`
	Epoch     *jsonEpoch    `json:"epoch,omitempty"`
	LocalNode jsonLocalNode `json:"self"`
}

type jsonMember struct {
	Name    string            `json:"name"`
	Address string            `json:"address,omitempty"`
	Role    string            `json:"role,omitempty"`
	Tags    map[string]string `json:"tags"`
}

type jsonEpoch struct {
	Number uint64 `json:"number"`
	Action string `json:"action"`
	Reason string `json:"reason,omitempty"`
	Keeper string `json:"keeper,omitempty"`
}

type jsonLocalNode struct {
	Name string            `json:"name"`
	Tags map[string]string `json:"tags"`
}

// inputFor returns the standard input of a run.
func inputFor(form Input, e Event) ([]byte, error) {
	if form == InputJSON {
		return jsonInput(e)
	}
	return standardInput(e), nil
}

// environmentFor returns the environment of a run. Threat C12: with InputJSON it returns only seven variables,
// and none contains free text from the network.
func environmentFor(form Input, e Event, home string) ([]string, error) {
	if form != InputJSON {
		return environment(e, home)
	}
	if !e.Kind.isKnownKind() {
		return nil, fmt.Errorf("unknown event kind %q", e.Kind)
	}
	return []string{
		"HOME=" + home,
		"LANG=C.UTF-8",
		"PATH=" + sandbox.Path,
		"PYTHONUNBUFFERED=1",
		"SECGOSSIP_EVENT=" + string(e.Kind),
		"SERF_EVENT=" + string(e.Kind),
		"TMPDIR=" + home,
	}, nil
}

// jsonInput encodes e as one line of JSON. It returns an error if a string is not valid UTF-8, because
// encoding/json would silently replace the invalid bytes with U+FFFD.
func jsonInput(e Event) ([]byte, error) {
	d := jsonEvent{
		Event: string(e.Kind), Name: e.Name, ID: e.EventID, LTime: e.LTime, Payload: e.Payload,
		Principal: e.Principal, Token: e.TokenID, Origin: e.Origin,
		ExpiresAt: e.Expires.UTC(), Deadline: e.Deadline.UTC(),
		LocalNode: jsonLocalNode{Name: e.SelfName, Tags: orEmpty(e.SelfTags)},
	}
	if utf8.Valid(e.Payload) {
		d.Text = string(e.Payload)
	}
	for _, m := range e.Members {
		d.Members = append(d.Members,
			jsonMember{Name: m.Name, Address: addressText(m.Addr), Role: m.Role, Tags: orEmpty(m.Tags)})
	}
	if e.Kind == KindEpoch {
		d.Epoch = &jsonEpoch{e.Epoch.Number, e.Epoch.Action, e.Epoch.Reason, e.Epoch.Keeper}
	}
	if err := d.checkText(); err != nil {
		return nil, err
	}
	line, err := json.Marshal(d)
	if err != nil {
		return nil, err
	}
	return append(line, '\n'), nil
}

func (e *jsonEvent) checkText() error {
	texts := [][2]string{
		{"event name", e.Name}, {"event id", e.ID}, {"principal", e.Principal},
		{"token id", e.Token}, {"origin", e.Origin},
		{"node name", e.LocalNode.Name},
	}
	if e.Epoch != nil {
		texts = append(texts, [2]string{"reason", e.Epoch.Reason}, [2]string{"keeper", e.Epoch.Keeper})
	}
	for name, value := range e.LocalNode.Tags {
		texts = append(texts, [2]string{"tag name", name}, [2]string{"tag value", value})
	}
	for _, m := range e.Members {
		texts = append(texts, [2]string{"member name", m.Name},
			[2]string{"address", m.Address}, [2]string{"role", m.Role})
		for name, value := range m.Tags {
			texts = append(texts, [2]string{"tag name", name}, [2]string{"tag value", value})
		}
	}
	for _, t := range texts {
		if label, text := t[0], t[1]; !utf8.ValidString(text) {
			return fmt.Errorf("%s %q is not valid UTF-8, so it cannot be encoded as JSON", label, text)
		}
	}
	return nil
}

func orEmpty(tags map[string]string) map[string]string {
	if tags == nil {
		return map[string]string{}
	}
	return tags
}

func addressText(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}
