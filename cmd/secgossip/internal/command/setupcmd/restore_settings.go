package setupcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/console"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/rpc"
)

// restoredSettings holds the settings of a restored home that administrators usually change after the first backup.
type restoredSettings struct {
	handlerNames, filters []string
	tags                  map[string]string
	rpcAddr, metricsAddr  string
	err                   error // set if the settings cannot be read
}

func readRestoredSettings(home homedir.Home) restoredSettings {
	inFiles, err := settings.NewFiles(home, nil).Read()
	if err != nil {
		return restoredSettings{err: err}
	}
	all, _ := inFiles.Parse() // the agent reports invalid settings
	all, _ = all.WithFolderHandlers(settings.ListFolder(home))
	own := restoredSettings{tags: all.Tags, rpcAddr: all.RPC.String(), metricsAddr: inFiles.Text("metrics-addr")}
	for _, spec := range all.Handlers {
		own.handlerNames = append(own.handlerNames, cmp.Or(spec.Name, spec.String()))
		for _, filter := range spec.Filters {
			own.filters = append(own.filters, filter.String())
		}
	}
	return own
}

func (r restoredSettings) writeSettings(w io.Writer) {
	if r.err != nil {
		fmt.Fprintf(w, "Cannot read the restored settings: %s\n", term.SafeText(r.err.Error()))
		return
	}
	fmt.Fprintf(w, "Restored settings:\n  jobs: %s\n  tags: %s\n  rpc-addr: %s\n  metrics-addr: %s\n",
		listOrNone(r.handlerNames...), listOrNone(console.TagText(r.tags)), listOrNone(r.rpcAddr),
		listOrNone(r.metricsAddr))
}

func listOrNone(items ...string) string {
	return cmp.Or(term.SafeText(strings.Join(items, ", ")), "none")
}

// missingSettings holds the settings that a restored home lacks in comparison with a running host.
type missingSettings struct {
	Node       string            `json:"node"`        // the running host
	Filters    []string          `json:"filters"`     // filters of its handlers
	Tags       map[string]string `json:"tags"`        // its tags whose names are missing
	FormerTags map[string]string `json:"former_tags"` // tags that the restored node last announced
}

// findMissingSettings compares the settings of the restored node with the agent that --rpc-addr names. It returns nil
// without that flag. If a call fails, it prints a warning and returns nil, because the home is restored anyway.
func findMissingSettings(
	ctx context.Context, e *cli.Env, node string, own restoredSettings,
) (missing *missingSettings) {
	if e.RPCAddr == "" || own.err != nil {
		return nil
	}
	err := e.CallAgent(ctx, func(ctx context.Context, s *session.Session) error {
		info, err := s.GetInfo(ctx, new(secgossipv1.GetInfoRequest))
		if err != nil {
			return err
		}
		handlers, err := s.ListHandlers(ctx, new(secgossipv1.ListHandlersRequest))
		if err != nil {
			return err
		}
		members, err := s.ListMembers(ctx, new(secgossipv1.ListMembersRequest))
		if err != nil {
			return err
		}
		missing = own.compareSettings(node, info.GetSections()["agent"].GetValues()["name"],
			handlers.GetHandlers(), members.GetMembers())
		return nil
	})
	if err != nil {
		e.Warn("cannot compare the settings with another host: " + rpc.ErrorText(err))
	}
	return missing
}

// compareSettings compares the settings of node with the handlers and the member list of otherNode.
func (r restoredSettings) compareSettings(
	node, otherNode string, handlers []*secgossipv1.Handler, members []*secgossipv1.Member,
) *missingSettings {
	missing := &missingSettings{
		Node: otherNode, Filters: []string{}, Tags: map[string]string{}, FormerTags: map[string]string{},
	}
	for _, h := range handlers {
		for _, filter := range h.GetFilters() {
			if !slices.Contains(r.filters, filter) && !slices.Contains(missing.Filters, filter) {
				missing.Filters = append(missing.Filters, filter)
			}
		}
	}
	for _, m := range members {
		switch m.GetName() {
		case node:
			maps.Copy(missing.FormerTags, m.GetTags())
		case otherNode:
			maps.Copy(missing.Tags, m.GetTags())
		}
	}
	for name, value := range r.tags {
		delete(missing.Tags, name) // the value may differ between hosts
		if missing.FormerTags[name] == value {
			delete(missing.FormerTags, name)
		}
	}
	return missing
}

// writeComparison prints the missing settings. If m is nil, it prints the commands for a comparison by hand.
func (m *missingSettings) writeComparison(w io.Writer) {
	if m == nil {
		fmt.Fprint(w, "Settings changed since the backup are missing. Before you start the agent, "+
			"check on another host:\nrun `secgossip handlers` to see its jobs, "+
			"and `secgossip members` to see this host's last known tags.\n")
	} else {
		fmt.Fprintf(w,
			"Compared with %s, this host is missing:\n  jobs for: %s\n  that host's tags: %s\n"+
				"  its own last known tags: %s\n",
			term.SafeText(m.Node), listOrNone(m.Filters...), listOrNone(console.TagText(m.Tags)),
			listOrNone(console.TagText(m.FormerTags)))
	}
	fmt.Fprint(w, "Copy any missing settings from config.yaml, config.d and handlers on another host. "+
		"Backups never include programs or folders outside the home.\n")
}
