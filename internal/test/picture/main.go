// Command picture takes the picture of `secgossip ui` for the README. It starts three agents, rotates the key,
// and fires some events.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/secgossip/secgossip/internal/test/browser"
	"github.com/secgossip/secgossip/internal/test/lab"
)

func main() {
	bin := flag.String("bin", "bin/secgossip", "the secgossip `program` to show")
	out := flag.String("out", "docs/ui.png", "write the picture to `FILE`")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := writePicture(ctx, *bin, *out)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "picture:", err)
		os.Exit(1)
	}
}

const (
	keeper = "web-1"
	hosts  = 3
)

func writePicture(ctx context.Context, bin, out string) (err error) {
	if bin, err = filepath.Abs(bin); err != nil {
		return err
	}
	l, err := lab.New(bin, "picture")
	if err != nil {
		return err
	}
	var nodes []*lab.Node
	for i := range hosts {
		nodes = append(nodes, &lab.Node{Name: fmt.Sprint("web-", i+1)})
	}
	defer func() { err = errors.Join(err, lab.StopAll(nodes), l.Remove()) }()
	if err := startCluster(ctx, l, nodes); err != nil {
		return err
	}
	if err := useCluster(ctx, l, nodes[0]); err != nil {
		return err
	}
	screenshot, err := takeScreenshot(ctx, l, nodes[0])
	if err != nil {
		return err
	}
	small, err := shrink(screenshot)
	if err != nil {
		return err
	}
	return os.WriteFile(out, small, 0o644)
}

func startCluster(ctx context.Context, l *lab.Lab, nodes []*lab.Node) error {
	err := errors.Join(l.WriteProgram("echo", "#!/bin/sh\ncat\n"), l.Init(ctx, "prod", keeper),
		l.IssueClient(ctx, keeper, "dana", "event:*"), l.IssueClient(ctx, keeper, "ci", "event:*"))
	for i, node := range nodes {
		node.Flags = []string{"--event-handler", "user=" + l.Program("echo")}
		if i > 0 && err == nil {
			node.Flags = append(node.Flags, "--join", nodes[0].Gossip)
			err = l.IssueNode(ctx, keeper, node.Name)
		}
		if err != nil {
			return err
		}
		err = l.Start(ctx, node)
	}
	if err != nil {
		return err
	}
	return l.AwaitAlive(ctx, keeper, nodes)
}

// useCluster rotates the key and fires the events.
func useCluster(ctx context.Context, l *lab.Lab, at *lab.Node) error {
	run := func(client string, args ...string) error {
		_, err := l.Ask(ctx, client, at, args...)
		return err
	}
	return errors.Join(
		run(keeper, "keys", "rotate"),
		run("ci", "event", "--wait=done", "reload", "nginx"),
		run("dana", "event", "--wait=done", "--node", "web-2", "restart", "worker"),
		run("ci", "event", "--wait=done", "flush-cache"),
		run("dana", "event", "--wait=done", "greet", "world"),
	)
}

// takeScreenshot starts `secgossip ui`, and returns its first screen as PNG.
func takeScreenshot(ctx context.Context, l *lab.Lab, at *lab.Node) ([]byte, error) {
	ui := exec.CommandContext(ctx, l.Bin, "--home", l.PathOf(keeper), "--rpc-addr", at.RPC, "--json",
		"ui", "--listen", "127.0.0.1:0")
	ui.Stderr = os.Stderr
	stdout, err := ui.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := ui.Start(); err != nil {
		return nil, err
	}
	defer func() { _, _ = ui.Process.Kill(), ui.Wait() }() // Wait returns the signal as an error
	var page struct{ URL string }
	if err := json.NewDecoder(stdout).Decode(&page); err != nil {
		return nil, fmt.Errorf("reading the address of the page: %w", err)
	}
	b, err := browser.Open(l.PathOf("chromium"))
	if err != nil {
		return nil, err
	}
	const width, margin, scale = 1040, 15, 1.5
	b.Resize(width, width, scale)
	b.SetColorScheme("light")
	b.Visit(page.URL)
	b.Await("document.querySelectorAll('.recent .icon.good').length === 3")
	b.Await("document.querySelector('.members').innerText.match(/ ms/g).length === 2")
	b.Await("!document.body.innerText.includes('just now')")
	b.Await(fmt.Sprintf("!document.body.innerText.includes(%q)", l.Path))
	edge := b.Evaluate("document.querySelector('.columns').getBoundingClientRect().bottom")
	bottom, _ := strconv.ParseFloat(edge, 64) // Close reports an error of the browser
	b.Resize(width, int(bottom)+margin, scale)
	return b.Screenshot(), b.Close()
}
