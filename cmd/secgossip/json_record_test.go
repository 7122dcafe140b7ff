package main

import (
	"encoding/json"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
)

// The view covers only the first field, so all other fields count as new.
func TestNewAPIFieldsAppearInJSON(t *testing.T) {
	viewOf := func(m *secgossipv1.Member) any {
		return struct {
			Name string `json:"name"`
		}{m.GetName()}
	}
	for want, m := range map[string]*secgossipv1.Member{
		`[{"name":"web-1"}]`: {Name: "web-1"},
		`[{"name":"","port":7946,"tags":{"role":"web"},"record_sequence":9,"flapping":true,"certificate":{"until":"1970-01-01T00:00:07Z"},"coordinate":{"vector":[0.5]}}]`: {
			Port: 7946, Tags: map[string]string{"role": "web"}, RecordSequence: 9, Flapping: true,
			Certificate: &secgossipv1.Certificate{Until: &timestamppb.Timestamp{Seconds: 7}}, Coordinate: &secgossipv1.Coordinate{Vector: []float64{0.5}},
		},
	} {
		if got, err := json.Marshal(term.RecordsOf([]*secgossipv1.Member{m}, viewOf, 1)); err != nil || string(got) != want {
			t.Errorf("got  %s, %v\nwant %s", got, err, want)
		}
	}
	released := &secgossipv1.Member{Name: "web-1", RecordSequence: 9, Keeper: true}
	view, err := json.Marshal(cluster.MemberOf(released))
	if got, wrong := json.Marshal(term.RecordsOf([]*secgossipv1.Member{released}, cluster.MemberOf, term.LastMemberField)); err != nil || wrong != nil || string(got) != "["+string(view)+"]" {
		t.Errorf("got %s, want the view alone: %s", got, view)
	}
}
