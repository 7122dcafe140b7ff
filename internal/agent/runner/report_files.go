package runner

import (
	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
)

// This file finds the files that were meant as the job for a name.

// listUnusedFiles reads the programs and settings that have no effect.
func (r *Runner) listUnusedFiles() []link.UnusedFile {
	var status link.Report
	r.reportUnusedFiles(&status)
	return status.UnusedFiles
}

// wouldHandle reports whether a file would add a handler for an event, a value or a query.
func wouldHandle(file link.UnusedFile, kind handler.Kind, name string) bool {
	var spec handler.Spec
	for _, text := range file.Filters {
		if filter, err := handler.ParseFilter(text); err == nil {
			spec.Filters = append(spec.Filters, filter)
		}
	}
	return spec.Matches(handler.Event{Kind: kind, Name: name})
}

// hasUnusableFile reports whether a file was meant as the job for the events of a name.
func hasUnusableFile(files []link.UnusedFile, name string) bool {
	return findUnusableFile(files, handler.KindUser, name) != nil
}

// findUnusableFile returns a file that was meant as the job for a name, or nil.
func findUnusableFile(files []link.UnusedFile, kind handler.Kind, name string) *secgossipv1.UnusedFile {
	for _, file := range files {
		if !file.MayBeIntended && wouldHandle(file, kind, name) {
			return file.Record
		}
	}
	return nil
}

// addUnusedFiles adds the files that may hold a missing handler to the progress of a name.
func addUnusedFiles(progress *secgossipv1.ValueProgress, files []link.UnusedFile) {
	name := progress.GetName()
	for _, file := range files {
		if wouldHandle(file, handler.KindUser, name) || wouldHandle(file, handler.KindValue, name) {
			progress.UnusedFiles = append(progress.UnusedFiles, file.Record)
		}
	}
	progress.Rollout.HasUnusableFile = !progress.Rollout.GetHasEventHandler() && hasUnusableFile(files, name)
}
