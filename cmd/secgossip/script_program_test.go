package main

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"

	"github.com/secgossip/secgossip/home"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// goProgram is a program that embeds a node, for scripts. Its arguments are a home, an address, and files with
// invitations. It fires the event "started", and runs until SIGINT.
func goProgram() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	dir, seeds := os.Args[1], []string(nil)
	for _, file := range os.Args[3:] {
		invitation, err := os.ReadFile(file)
		if err != nil {
			log.Fatal(err)
		}
		enrolled, err := home.Enroll(ctx, dir, string(invitation), "")
		if err != nil {
			log.Fatal(err)
		}
		seeds = append(seeds, enrolled.Seeds...)
	}
	config := secgossip.Config{Bind: netip.MustParseAddrPort(os.Args[2]), Profile: secgossip.ProfileLocal, Logger: slog.Default()}
	node, err := home.Start(ctx, dir, config, seeds...)
	if err != nil {
		log.Fatal(err)
	}
	if _, err = node.Fire(rpcauth.EventRequest{Name: "started"}); err == nil {
		<-ctx.Done()
	}
	if err := errors.Join(err, node.Close()); err != nil {
		log.Fatal(err)
	}
}
