package rpc

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/secgossip"
)

// listingAgent answers with an honest member, and then with the member that the request selects.
type listingAgent struct {
	fakeAgent
	members map[string]*secgossipv1.Member
}

func (a listingAgent) ListMembers(_ context.Context, req *secgossipv1.ListMembersRequest) (*secgossipv1.ListMembersResponse, error) {
	return &secgossipv1.ListMembersResponse{Members: []*secgossipv1.Member{{Name: "web-1"}, a.members[req.GetName()]}}, nil
}

func (a listingAgent) StreamEvents(_ context.Context, req *secgossipv1.StreamEventsRequest, stream secgossipv1connect.AgentServiceStreamEventsServerStream) error {
	event := &secgossipv1.MemberEvent{Members: []*secgossipv1.Member{{Name: "web-1"}, a.members[req.GetFilters()[0]]}}
	return stream.Send(&secgossipv1.StreamEventsResponse{
		Records: []*secgossipv1.EventRecord{{}, {Kind: &secgossipv1.EventRecord_Member{Member: event}}},
	})
}

// fetchEachMember receives each member in a list and in a stream, over TLS and through the host socket.
func fetchEachMember(t *testing.T, members map[string]*secgossipv1.Member, check func(key, agent string, err error)) {
	handler := Handler(listingAgent{members: members}, slog.New(slog.DiscardHandler))
	a := newAgent()
	a.serve(t, handler)
	dir := must(os.MkdirTemp("", "h")) // the path of a socket must be short
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "agent.sock")
	server := NewServer(handler)
	defer server.Close()
	go server.Serve(must(ListenHost(socket, -1)))
	local := NewHostClient(socket)
	defer local.Close()
	for agent, client := range map[string]*Client{a.addr: a.client(t, "ops", "admin"), socket: local} {
		for key := range members {
			_, err := client.ListMembers(t.Context(), &secgossipv1.ListMembersRequest{Name: key})
			check(key, agent, err)
			stream := must(client.StreamEvents(t.Context(), &secgossipv1.StreamEventsRequest{Filters: []string{key}}))
			_, err = stream.Receive()
			stream.Close()
			check(key, agent, err)
		}
	}
}

func TestInvalidMemberFailsTheCall(t *testing.T) {
	fetchEachMember(t, map[string]*secgossipv1.Member{
		"its name, empty":         {Addr: "192.0.2.1"},
		"its name, words":         {Name: "a b"},
		"its name, shell":         {Name: "web-$(id)"},
		"its name, mail":          {Name: "~!id"},
		"the address of a, host":  {Name: "a", Addr: "example.org"},
		"the address of a, lines": {Name: "a", Addr: "::1%\nuser x"},
		"the address of a, nginx": {Name: "a", Addr: "::1%];"},
		"the port of a":           {Name: "a", Port: 65536},
		"the status of a":         {Name: "a", Status: "alive\nb"},
		"a tag of a, value":       {Name: "a", Tags: map[string]string{"role": "web\nb"}},
		"a tag of a, name":        {Name: "a", Tags: map[string]string{"\x1b[2J": ""}},
	}, func(key, agent string, err error) {
		field, _, _ := strings.Cut(key, ",")
		if !errors.Is(err, ErrInvalidMember) || !strings.Contains(err.Error(), field) || !strings.Contains(err.Error(), agent) {
			t.Errorf("got %v, want an invalid member with %s from %s", err, field, agent)
		}
		if IsConnectionLost(err) {
			t.Errorf("%s: %v counts as a lost connection, so callers would try again", field, err)
		}
	})
}

func TestMembersOfHonestAgentsAreAccepted(t *testing.T) {
	odd := map[string]string{"$(id),a=b": "\u2028\u202e\ufffd`'\" ", "empty": "", "long": strings.Repeat("x", 4000)}
	if err := secgossip.CheckTags(odd); err != nil {
		t.Fatal(err)
	}
	members := map[string]*secgossipv1.Member{
		"only a name":  {Name: "0"},
		"later agent":  {Name: "a.b-c", Status: "Asleep (2)", State: "new"},
		"odd tags":     {Name: "a", Tags: odd},
		"source port":  {Name: "a", Addr: "192.0.2.1", Port: 0},
		"highest port": {Name: "a", Addr: "192.0.2.1", Port: 65535},
	}
	for _, addr := range []string{"0.0.0.1", "240.0.0.1", "127.0.0.1", "::1", "::2", "fe80::1", "fe80::1%br-1f.7", "fe80::1%12"} {
		members[addr] = &secgossipv1.Member{Name: "a", Addr: addr, Port: 1}
	}
	fetchEachMember(t, members, func(key, _ string, err error) {
		if err != nil {
			t.Errorf("%s: %v", key, err)
		}
	})
}

// Otherwise one member could block the list of members everywhere.
func TestClientsAcceptEachCharacterThatGossipAcceptsInATag(t *testing.T) {
	for r := range rune(unicode.MaxRune + 1) {
		tags := map[string]string{"a" + string(r): string(r)}
		if !utf8.ValidRune(r) || checkMember(&secgossipv1.Member{Name: "a", Tags: tags}) == nil {
			continue
		}
		if secgossip.CheckTags(tags) == nil {
			t.Errorf("gossip accepts %U in a tag, and clients refuse it", r)
		}
	}
}
