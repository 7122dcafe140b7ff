// Command picture takes the picture of `secgossip ui` for the README. It starts five agents, deploys two releases,
// and then a broken release.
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
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "picture:", err)
		os.Exit(1)
	}
}

const (
	keeper = "web-1"
	hosts  = 5

	// deployScript takes some time, so that the timeline shows the steps of a rollout.
	deployScript = `#!/bin/sh
read -r release
sleep 1
if [ "$release" = v1.3.0 ]; then echo "cannot open the database" >&2; exit 1; fi
`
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
	if err := deployReleases(ctx, l, nodes[0]); err != nil {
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
	err := errors.Join(l.WriteProgram("deploy", deployScript), l.Init(ctx, "shop", keeper),
		l.IssueClient(ctx, keeper, "ci", "event:deploy"))
	for i, node := range nodes {
		node.Flags = []string{"--event-handler", "set:deploy,user:deploy=" + l.Program("deploy")}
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

func deployReleases(ctx context.Context, l *lab.Lab, at *lab.Node) error {
	for _, release := range []string{"v1.2.3", "v1.2.4"} {
		if _, err := l.Ask(ctx, "ci", at, "set", "--rolling", "1", "deploy", release); err != nil {
			return err
		}
	}
	_, err := l.Ask(ctx, "ci", at, "set", "--rolling", "1", "deploy", "v1.3.0")
	if stopped, ok := errors.AsType[*lab.CommandError](err); !ok || stopped.Code != 1 {
		return fmt.Errorf("broken release: got %v, want exit code 1", err)
	}
	return nil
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
	b.Await("document.querySelector('.timeline .band.bad')")
	// The timeline needs a moment, until the band of the failure has room for its label.
	b.Await("document.querySelector('.timeline .band.bad').offsetWidth > 110")
	b.Await(fmt.Sprintf("!document.body.innerText.includes(%q)", l.Path))
	edge := b.Evaluate("document.querySelector('.timeline').getBoundingClientRect().bottom")
	bottom, _ := strconv.ParseFloat(edge, 64) // Close reports an error of the browser
	b.Resize(width, int(bottom)+margin, scale)
	return b.Screenshot(), b.Close()
}
