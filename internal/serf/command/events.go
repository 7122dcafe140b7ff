//lint:file-ignore ST1005 Scripts and clients know these texts from Serf.

package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/serf"
)

// nameAndPayload returns the arguments of event and query, or Serf's usage error.
func (c *call) nameAndPayload() (name string, payload []byte, err error) {
	switch len(c.args) {
	case 0:
		return "", nil, usageError(fmt.Sprintf("%s %s name must be specified.",
			map[string]string{"event": "An", "query": "A"}[c.name], c.name))
	case 1:
		return c.args[0], nil, nil
	case 2:
		return c.args[0], []byte(c.args[1]), nil
	}
	return "", nil, usageError("Too many command line arguments. Only a name and payload must be specified.")
}

func runEventCommand(c *call) error {
	coalesce := c.flags.Bool("coalesce", true, "a later event of the same name may replace this one")
	if err := c.parseFlags(); err != nil {
		return err
	}
	name, payload, err := c.nameAndPayload()
	if err != nil {
		return err
	}
	agent, err := c.connectAsSerf()
	if err != nil {
		return err
	}
	if err := agent.Event(context.Background(), name, payload, *coalesce); err != nil {
		return withPrefix("Error sending event", err)
	}
	c.printSerfLine("Event '%s' dispatched! Coalescing enabled: %t", name, *coalesce)
	return nil
}

func runQueryCommand(c *call) error {
	var q serf.Query
	format := c.flags.String("format", "text", "json or text")
	nodes := c.repeatedFlag("node", "only this node; repeat for more")
	wanted := c.repeatedFlag("tag", "NAME=RE: only nodes whose tag matches in part; repeat for more")
	noAck := c.flags.Bool("no-ack", false, "request no acknowledgements")
	relay := c.flags.Int("relay-factor", 0, "number of hosts that also relay each answer, 0 to 255")
	c.flags.DurationVar(&q.Timeout, "timeout", 0, "how long to wait for answers (default by the size of the cluster)")
	err := c.parseFlags()
	if err != nil {
		return err
	}
	if q.FilterTags, err = parsePairs(*wanted); err != nil {
		return err
	}
	if q.Name, q.Payload, err = c.nameAndPayload(); err != nil {
		return err
	}
	if *relay < 0 || *relay > 255 {
		return errors.New("Relay factor must be between 0 and 255")
	}
	if *format != "text" && *format != "json" {
		return fmt.Errorf("Invalid format: %s", *format)
	}
	agent, err := c.connectAsSerf()
	if err != nil {
		return err
	}
	q.FilterNodes, q.RequestAck, q.RelayFactor = *nodes, !*noAck, uint8(*relay)
	result := struct {
		Acks      []string
		Responses map[string]string
	}{Responses: make(map[string]string)}
	printf := func(format string, args ...any) {}
	if *format == "text" {
		printf = c.printSerfLine
	}
	ctx, stop := signal.NotifyContext(c.Read, os.Interrupt)
	defer stop()
	err = agent.Query(ctx, q, func() { printf("Query '%s' dispatched", q.Name) }, func(r serf.QueryRecord) {
		if r.Type == "ack" {
			result.Acks = append(result.Acks, r.From)
			printf("Ack from '%s'", r.From)
			return
		}
		result.Responses[r.From] = string(r.Payload)
		printf("Response from '%s': %s", r.From, strings.TrimSuffix(string(r.Payload), "\n"))
	})
	if ctx.Err() != nil {
		return errReported
	}
	if err != nil {
		return withPrefix("Error sending query", err)
	}
	if !*noAck {
		printf("Total Acks: %d", len(result.Acks))
	}
	printf("Total Responses: %d", len(result.Responses))
	if *format == "json" {
		return c.printResultAs("json", result, nil)
	}
	return nil
}

func runReachabilityCommand(c *call) error {
	verbose := c.flags.Bool("verbose", false, "show each acknowledgement, and the total time")
	agent, err := c.parseFlagsAndConnect()
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(c.Read, os.Interrupt)
	defer stop()
	all, err := agent.Members(ctx)
	if err != nil {
		return withPrefix("Error getting members", err)
	}
	var live []string
	for _, m := range all {
		if m.Status == "alive" {
			live = append(live, m.Name)
		}
	}
	c.printSerfLine("Total members: %d, live members: %d", len(all), len(live))
	begun := time.Now()
	last := begun
	acks := make(map[string]bool)
	err = agent.Query(ctx, serf.Query{Name: "_serf_ping", RequestAck: true}, func() {
		c.printSerfLine("Starting reachability test...")
	}, func(r serf.QueryRecord) {
		acks[r.From] = true
		last = time.Now()
		if *verbose {
			c.printSerfLine("\tAck from '%s'", r.From)
		}
	})
	if ctx.Err() != nil {
		return errors.New("Test interrupted")
	}
	if err != nil {
		return withPrefix("Error sending query", err)
	}
	if *verbose {
		c.printSerfLine("Query time: %0.2f sec, time to last response: %0.2f sec",
			time.Since(begun).Seconds(), last.Sub(begun).Seconds())
	}
	var missing []string
	for _, name := range live {
		if !acks[name] {
			missing = append(missing, "\t"+name)
		}
	}
	if len(missing) == 0 {
		c.printSerfLine("Successfully contacted all live nodes")
		return nil
	}
	c.printSerfLine("Received less acks than live nodes! Missing acks from:\n%s", strings.Join(missing, "\n"))
	fmt.Fprintln(c.Stderr, "secgossip: hint: `secgossip status` shows why a member is unreachable, and the next step")
	return errReported
}
