package main

import (
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

func TestMissingLayersAreNamedOnce(t *testing.T) {
	const text = "enforced: false (no cgroup; fix: Delegate=pids)"
	entries := map[string]string{"0 files": "enforced: true (Landlock)", "0 processes": text, "1 processes": text}
	layer := &secgossipv1.Layer{Name: "processes", Cause: "no cgroup", Fix: "Delegate=pids"}
	for agent, info := range map[string]*secgossipv1.GetInfoResponse{
		"older":   {Sections: map[string]*secgossipv1.InfoSection{"sandbox": {Values: entries}}},
		"current": {MissingLayers: []*secgossipv1.Layer{layer, layer}},
	} {
		notes := sandboxNotes(info)
		if len(notes) != 1 || notes[0].Cause != "no cgroup" || notes[0].NextStep != "Delegate=pids" {
			t.Errorf("%s agent: got %+v, want one note with cause and fix", agent, notes)
		}
	}
}
