package rpcauth

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

func TestResultsAndFiltersOfEventsNeedAGrant(t *testing.T) {
	c := newCluster(t, "prod")
	for _, name := range []string{ReportQuery, WaitQuery} {
		for grant, want := range map[Grant]error{
			"event:deploy": nil, "query:_outcome": nil, "monitor": nil, "query:load": ErrGrant, "members:read": ErrGrant,
		} {
			raw := c.query(t, "ci", c.token(t, "ci", grant), func(r *QueryRequest) { r.Name, r.Payload = name, nil })
			if _, err := NewVerifier(c.trust).VerifyQuery(raw, start); !errors.Is(err, want) {
				t.Errorf("%s with %q: got %v, want %v", name, grant, err, want)
			}
		}
	}
}

func TestQuestionNeedsTheGrantForItsName(t *testing.T) {
	c := newCluster(t, "demo")
	question, _ := proto.Marshal(&secgossipv1.RunQuestion{Events: [][]byte{make([]byte, 16)}, Name: "deploy"})
	for _, name := range []string{ReportQuery, WaitQuery} {
		for grant, want := range map[Grant]error{
			"event:deploy": nil, "monitor": nil, "event:other": ErrGrant, "query:*": ErrGrant,
		} {
			raw := c.query(t, "ci", c.token(t, "ci", grant), func(r *QueryRequest) { r.Name, r.Payload = name, question })
			if _, err := NewVerifier(c.trust).VerifyQuery(raw, start); !errors.Is(err, want) {
				t.Errorf("%s with %s: got %v, want %v", name, grant, err, want)
			}
		}
	}
}

// A host reads the question with package proto, which must find no name that the check has overlooked.
func FuzzCheckedNameIsTheNameThatAHostReads(f *testing.F) {
	for _, question := range []string{"\x22\x04mine", "\x22\x04mine\x22\x05other", "\xa2\x00\x05other", "\x0b\x22\x01x\x0c", "\x22"} {
		f.Add([]byte(question))
	}
	token := &Token{Grants: []Grant{"event:mine"}}
	f.Fuzz(func(t *testing.T, question []byte) {
		read := new(secgossipv1.RunQuestion)
		isAccepted := requireQuestionGrant(token, question) == nil && proto.Unmarshal(question, read) == nil
		if isAccepted && read.GetName() != "" && read.GetName() != "mine" {
			t.Errorf("%q is accepted with the name %q, expected a refusal", question, read.GetName())
		}
	})
}
