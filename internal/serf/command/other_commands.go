//lint:file-ignore ST1005 Scripts and clients know these texts from Serf.

package command

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/secgossip/secgossip/internal/serf"
	"github.com/secgossip/secgossip/internal/serf/config"
)

func runVersionCommand(c *call) error {
	if err := c.parseFlags(); err != nil {
		return err
	}
	return printVersion(c)
}

func printVersion(c *call) error {
	c.printSerfLine("0.11.0\nAgent Protocol: 5 (Understands back to: 2)")
	return nil
}

// runKeygenCommand prints a random key, because scripts for Serf expect a key. The agent ignores that key.
func runKeygenCommand(c *call) error {
	if err := c.parseFlags(); err != nil {
		return err
	}
	key := make([]byte, 32)
	_, _ = rand.Read(key) // crypto/rand.Read never fails
	c.printSerfLine("%s", base64.StdEncoding.EncodeToString(key))
	fmt.Fprintln(c.Stderr, "secgossip: this key is not needed: keepers make the gossip keys")
	return nil
}

func runKeysCommand(c *call) error {
	list := c.flags.Bool("list", false, "list the key fingerprints, with the number of nodes that use each")
	actions := []struct{ flag, about, begin, failure string }{
		{"install", "refused: keepers make the keys", "Installing key on all members...", "Error installing key"},
		{"use", "refused, as -install", "Changing primary key on all members...", "Error changing primary key"},
		{"remove", "refused, as -install", "Removing key on all members...", "Error removing key"},
	}
	given := make([]*string, len(actions))
	for i, a := range actions {
		given[i] = c.flags.String(a.flag, "", a.about)
	}
	if err := c.parseFlags(); err != nil {
		return err
	}
	chosen := -1
	for i := range actions {
		if *given[i] != "" {
			if *list || chosen >= 0 {
				return errors.New("Only one of -install, -use, -remove, or -list allowed")
			}
			chosen = i
		}
	}
	if chosen >= 0 {
		c.printSerfLine("==> %s\n", actions[chosen].begin)
		return withPrefix(actions[chosen].failure, serf.ErrKeyChangeRefused)
	}
	if !*list {
		return usageError("")
	}
	agent, err := c.connectAsSerf()
	if err != nil {
		return err
	}
	c.printSerfLine("==> Asking all members for installed keys...")
	all, err := agent.Keys(context.Background())
	if err != nil {
		c.printSerfLine("")
		return withPrefix("Failed to gather member keys", err)
	}
	c.printSerfLine("==> Keys gathered, listing cluster keys...\n")
	var rows [][]string
	for _, key := range slices.Sorted(maps.Keys(all.Keys)) {
		rows = append(rows, []string{key, fmt.Sprintf("[%d/%d]", all.Keys[key], all.NumNodes)})
	}
	c.printSerfLine("%s", formatColumns(rows))
	return nil
}

func runMonitorCommand(c *call) error {
	level := c.flags.String("log-level", "INFO", "show this level and above: TRACE, DEBUG, INFO, WARN or ERR")
	agent, err := c.parseFlagsAndConnect()
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(c.Read, os.Interrupt)
	defer stop()
	lines := make(chan string)
	ended := make(chan error, 2)
	write := func(text string) {
		select {
		case lines <- text:
		case <-ctx.Done():
		}
	}
	go func() {
		err := agent.Stream(ctx, "*", func() {}, nil, func(record any) { write(eventText(record)) })
		ended <- withPrefix("Error starting stream", err)
	}()
	go func() {
		err := agent.Monitor(ctx, *level, func() {}, write)
		ended <- withPrefix("Error starting monitor", err)
	}()
	for {
		select {
		case text := <-lines:
			c.printSerfLine("%s", text)
		case <-ctx.Done():
			return nil
		case err := <-ended:
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
	}
}

// eventText formats an event in the same way as `serf monitor`, with one field per line in Go syntax.
func eventText(record any) string {
	var encoded []byte
	var fields map[string]any
	if err := codec.NewEncoderBytes(&encoded, serf.Codec()).Encode(record); err != nil {
		return err.Error()
	}
	if err := codec.NewDecoderBytes(encoded, serf.Codec()).Decode(&fields); err != nil {
		return err.Error()
	}
	text := "Event Info:"
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		text += fmt.Sprintf("\n\t%s: %#v", name, fields[name])
	}
	return text
}

// runAgent runs an agent with Serf's settings.
func runAgent(c *call) error {
	var flags config.Config
	var files []string
	flags.DefineFlags(c.flags)
	c.DefineAgentFlags(c.flags)
	for _, name := range []string{"config-file", "config-dir"} { // one list for both flags preserves their order
		c.flags.Func(name, "read Serf settings from *.json files; repeat for more", func(path string) error {
			files = append(files, path)
			return nil
		})
	}
	if err := c.parseFlags(); err != nil {
		return err
	}
	if c.RunAgent(flags, files) != exitDone {
		return errReported
	}
	return nil
}
