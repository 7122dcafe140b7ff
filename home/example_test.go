package home_test

import (
	"context"
	"fmt"
	"net/netip"
	"os/signal"
	"syscall"

	"github.com/secgossip/secgossip/home"
	"github.com/secgossip/secgossip/secgossip"
)

// This example runs a cluster node until the program receives SIGTERM.
func Example() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	err := run(ctx, "/etc/myapp/home", "0.0.0.0:7946", "203.0.113.7:7946")
	fmt.Println("stopped:", err)
}

func run(ctx context.Context, dir, bind string, seeds ...string) error {
	at := home.Home(dir)
	lock, err := at.Lock()
	if err != nil {
		return err
	}
	defer lock.Close()
	self, err := at.LoadNode(home.Unlock{})
	if err != nil {
		return err
	}
	defer self.Destroy()
	node, err := secgossip.New(secgossip.Config{
		Identity: self.Identity, Trust: self.Trust, Keyring: self.Keyring,
		StateDir: at.State(), Bind: netip.MustParseAddrPort(bind),
	})
	if err != nil {
		return err
	}
	defer node.Close()
	go self.KeepRenewed(ctx, node, nil)
	if _, err := node.Join(ctx, seeds); err != nil {
		return err
	}
	fmt.Println(len(node.Members()), "members")
	<-ctx.Done()
	return node.Leave()
}
