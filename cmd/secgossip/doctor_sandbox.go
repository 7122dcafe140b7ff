package main

import (
	"maps"
	"slices"
	"strings"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/internal/problem"
)

// sandboxNotes returns a note for each sandbox layer that some handler lacks.
func sandboxNotes(info *secgossipv1.GetInfoResponse) (notes []doctor.Finding) {
	missing := info.GetMissingLayers()
	if entries := info.GetSections()["sandbox"].GetValues(); len(missing) == 0 { // fallback for an older agent
		for _, key := range slices.Sorted(maps.Keys(entries)) {
			if cause, fix, ok := problem.ParseOlderLayer(entries[key]); ok {
				_, name, _ := strings.Cut(key, " ") // the key is "HANDLER-NUMBER LAYER"
				missing = append(missing, &secgossipv1.Layer{Name: name, Cause: cause, Fix: fix})
			}
		}
	}
	isNoted := make(map[string]bool)
	for _, layer := range missing {
		if !isNoted[layer.GetName()] {
			isNoted[layer.GetName()] = true
			note := problem.SandboxReduced.New(layer.GetName(), layer.GetCause())
			if layer.GetFix() != "" {
				problem.SetFix(&note, problem.ParseReleasedFix(layer.GetFix()))
			}
			notes = append(notes, doctor.NewFinding(doctor.Handlers, note))
		}
	}
	return notes
}
