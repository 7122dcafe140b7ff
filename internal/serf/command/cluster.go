//lint:file-ignore ST1005 Scripts and clients know these texts from Serf.

package command

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/parse/sanitize"
	"github.com/secgossip/secgossip/internal/serf"
)

// memberView is one member in the output of `members -format json`.
type memberView struct {
	Name     string            `json:"name"`
	Addr     string            `json:"addr"`
	Port     uint16            `json:"port"`
	Tags     map[string]string `json:"tags"`
	Status   string            `json:"status"`
	Protocol map[string]uint8  `json:"protocol"`
}

func runMembersCommand(c *call) error {
	var filter serf.Filter
	detailed := c.flags.Bool("detailed", false, "show versions of the protocol too, in text")
	format := c.flags.String("format", "text", "json or text")
	role := c.flags.String("role", "", "only members with this tag `role`")
	wanted := c.repeatedFlag("tag", "NAME=RE: only members whose tag matches; repeat for more")
	c.flags.StringVar(&filter.Status, "status", "", "only members whose status matches")
	c.flags.StringVar(&filter.Name, "name", "", "only members whose name matches")
	err := c.parseFlags()
	if err != nil {
		return err
	}
	if *role != "" {
		c.printSerfLine("Deprecation warning: 'Role' has been replaced with 'Tags'")
		*wanted = append(*wanted, "role="+*role)
	}
	if filter.Tags, err = parsePairs(*wanted); err != nil {
		return err
	}
	agent, err := c.connectAsSerf()
	if err != nil {
		return err
	}
	all, err := agent.Members(context.Background())
	if err != nil {
		return withPrefix("Error retrieving members", err)
	}
	chosen, err := filter.Choose(all)
	if err != nil {
		fmt.Fprintf(c.Stderr, "secgossip: %s\n", sanitize.HideSecrets(err.Error()))
		return errors.New("Error retrieving members: client closed")
	}
	var views []memberView
	var rows [][]string
	for _, m := range chosen {
		v := memberView{
			Name: m.Name, Addr: (&net.TCPAddr{IP: m.Addr, Port: int(m.Port)}).String(),
			Port: m.Port, Tags: m.Tags, Status: m.Status,
			Protocol: map[string]uint8{"min": m.DelegateMin, "max": m.DelegateMax, "version": m.DelegateCur},
		}
		var tags []string
		for _, name := range slices.Sorted(maps.Keys(m.Tags)) {
			tags = append(tags, name+"="+m.Tags[name])
		}
		row := []string{v.Name, v.Addr, v.Status, strings.Join(tags, ",")}
		if *detailed {
			row = append(row, fmt.Sprintf("Protocol Version: %d", m.DelegateCur),
				fmt.Sprintf("Available Protocol Range: [%d, %d]", m.DelegateMin, m.DelegateMax))
		}
		views, rows = append(views, v), append(rows, row)
	}
	return c.printResultAs(*format, map[string][]memberView{"members": views}, func() string {
		return formatColumns(rows)
	})
}

func runInfoCommand(c *call) error {
	format := c.flags.String("format", "text", "json or text")
	agent, err := c.parseFlagsAndConnect()
	if err != nil {
		return err
	}
	stats, err := agent.Stats(context.Background())
	if err != nil {
		return withPrefix("Error querying agent", err)
	}
	return c.printResultAs(*format, stats, func() string {
		var text strings.Builder
		for _, section := range slices.Sorted(maps.Keys(stats)) {
			fmt.Fprintf(&text, "%s:\n", section)
			for _, key := range slices.Sorted(maps.Keys(stats[section])) {
				fmt.Fprintf(&text, "\t%s = %s\n", key, stats[section][key])
			}
		}
		return text.String()
	})
}

func runJoinCommand(c *call) error {
	replay := c.flags.Bool("replay", false, "not needed: replay is a setting of the agent")
	if err := c.parseFlags(); err != nil {
		return err
	}
	if len(c.args) == 0 {
		return usageError("At least one address to join must be specified.")
	}
	if *replay {
		fmt.Fprintln(c.Stderr, "secgossip: -replay: replay is a setting of the agent")
	}
	agent, err := c.connectAsSerf()
	if err != nil {
		return err
	}
	n, err := agent.Join(context.Background(), c.args)
	if err != nil {
		return withPrefix("Error joining the cluster", err)
	}
	c.printSerfLine("Successfully joined cluster by contacting %d nodes.", n)
	return nil
}

func runLeaveCommand(c *call) error {
	agent, err := c.parseFlagsAndConnect()
	if err != nil {
		return err
	}
	if err := agent.Leave(context.Background()); err != nil {
		return withPrefix("Error leaving", err)
	}
	c.printSerfLine("Graceful leave complete")
	return nil
}

func runForceLeaveCommand(c *call) error {
	prune := c.flags.Bool("prune", false, "forget the member at once")
	if err := c.parseFlags(); err != nil {
		return err
	}
	if len(c.args) != 1 {
		return usageError("A node name must be specified to force leave.")
	}
	agent, err := c.connectAsSerf()
	if err != nil {
		return err
	}
	return withPrefix("Error force leaving", agent.ForceLeave(context.Background(), c.args[0], *prune))
}

func runTagsCommand(c *call) error {
	set := c.repeatedFlag("set", "NAME=VALUE: tag to set; repeat for more")
	deleted := c.repeatedFlag("delete", "NAME of a tag to delete; repeat for more")
	if err := c.parseFlags(); err != nil {
		return err
	}
	if len(*set)+len(*deleted) == 0 {
		return usageError("")
	}
	agent, err := c.connectAsSerf()
	if err != nil {
		return err
	}
	wanted, err := parsePairs(*set)
	if err != nil {
		return err
	}
	if err := agent.Tags(context.Background(), wanted, *deleted); err != nil {
		return withPrefix("Error setting tags", err)
	}
	c.printSerfLine("Successfully updated agent tags")
	return nil
}

func runRTTCommand(c *call) error {
	agent, err := c.parseFlagsAndConnect()
	if err != nil {
		return err
	}
	ctx := context.Background()
	switch len(c.args) {
	case 1:
		stats, err := agent.Stats(ctx)
		if err != nil {
			return withPrefix("Error querying agent", err)
		}
		c.args = append(c.args, stats["agent"]["name"])
	case 2:
	default:
		return usageError("One or two node names must be specified")
	}
	from, err := agent.Coordinate(ctx, c.args[0])
	if err != nil {
		return withPrefix("Error getting coordinates", err)
	}
	if from == nil {
		return fmt.Errorf("Could not find a coordinate for node %q", c.args[0])
	}
	to, err := agent.Coordinate(ctx, c.args[1])
	if err != nil {
		return withPrefix("Error getting coordinates", err)
	}
	if to == nil {
		return fmt.Errorf("Could not find a coordinate for node %q", c.args[1])
	}
	c.printSerfLine("Estimated %s <-> %s rtt: %.3f ms", c.args[0], c.args[1], 1000*from.DistanceTo(to).Seconds())
	return nil
}
