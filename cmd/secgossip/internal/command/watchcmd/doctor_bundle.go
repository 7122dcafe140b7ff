package watchcmd

import (
	"context"
	"os/exec"
	"strings"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/parse/sanitize"
)

// writeBundle writes a support bundle with the findings, settings, statistics and log to a new file.
func writeBundle(ctx context.Context, e *cli.Env, path string, view doctorView) error {
	home := homedir.Home(view.Home)
	b := &doctor.Bundle{
		CreatedAt: time.Now().UTC().Format(time.RFC3339), Release: e.Version, System: doctor.System(), Findings: view,
	}
	b.AddHome(home)
	if view.Agent == "running" {
		if err := addAgentToBundle(ctx, e, home, b); err != nil {
			e.Warn("cannot add the agent's data to the bundle: " + err.Error())
		}
	}
	if home == homedir.InstalledHome {
		b.AddLog(readJournal(ctx))
	}
	text, err := b.Encode()
	if err != nil {
		return err
	}
	if err := cli.WriteNewFile(path, string(sanitize.EscapeJSON(text))+"\n", 0o600); err != nil {
		return err
	}
	e.RecordChange("%s was written", path)
	return nil
}

// addAgentToBundle adds the agent's statistics and member list to the bundle, without tags.
func addAgentToBundle(ctx context.Context, e *cli.Env, home homedir.Home, b *doctor.Bundle) error {
	s, err := connectToExamine(e, home)
	if err != nil {
		return err
	}
	defer s.Close()
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	info, err := s.GetInfo(ctx, new(secgossipv1.GetInfoRequest))
	if err != nil {
		return s.ExplainCallError(err)
	}
	sections := make(map[string]map[string]string)
	for name, section := range info.GetSections() {
		sections[name] = section.GetValues()
	}
	// Handler command lines may come from flags, so only the agent knows them. If they cannot be listed for
	// redaction, omit the sections that may contain them.
	handlers, err := s.ListHandlers(ctx, new(secgossipv1.ListHandlersRequest))
	if err != nil {
		delete(sections, "event_handlers")
		delete(sections, "problems")
		delete(sections, "causes")
	}
	for _, h := range handlers.GetHandlers() {
		if !h.GetAction() { // the agent lists an action without its command
			b.Hide(h.GetProgram())
		}
	}
	delete(sections, "tags")
	if counters, isListed := sections["event_handlers"]; isListed {
		sections["event_handlers"] = omitCommands(counters)
	}
	b.Info = sections
	members, err := s.ListMembers(ctx, new(secgossipv1.ListMembersRequest))
	if err != nil {
		return s.ExplainCallError(err)
	}
	var views []cluster.Member
	for _, m := range members.GetMembers() {
		m.Tags = nil
		views = append(views, cluster.MemberOf(m))
	}
	b.Members = views
	return nil
}

// omitCommands shortens each key "NUMBER FILTERS=COMMAND". Bundle.Hide would leave the short words of a command.
func omitCommands(counters map[string]string) map[string]string {
	shortened := make(map[string]string)
	for key, value := range counters {
		numberAndFilters, _, _ := strings.Cut(key, "=")
		shortened[numberAndFilters] = value
	}
	return shortened
}

// readJournal returns the last 500 lines of the systemd unit's log, or "" if there is no journal.
func readJournal(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	lines, _ := exec.CommandContext(ctx, "journalctl", "--no-pager",
		"--output=cat", "--lines=500", "--unit=secgossip").Output()
	return string(lines)
}
