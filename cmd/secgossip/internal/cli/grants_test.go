package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/rpcauth"
)

func TestCommandLineDeterminesTheNeededGrants(t *testing.T) {
	for line, want := range map[string]string{
		"event deploy v1": "[event:deploy]", "set deploy v1": "[event:deploy]", "query disk": "[query:disk]",
		"evict web-1": "[node:evict]", "evict --list": "[members:read]", "event *": "[]", "invite web-1": "[]",
	} {
		words := strings.Fields(line)
		cmd := &cobra.Command{Use: words[0]}
		cmd.Flags().Bool("list", false, "")
		(&cobra.Command{Use: "secgossip"}).AddCommand(cmd)
		if err := cmd.ParseFlags(words[1:]); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(listNeededGrants(cmd, cmd.Flags().Args())); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func TestGrantsOfCommandsAreValid(t *testing.T) {
	for command, row := range session.Commands {
		if _, err := rpcauth.ParseGrants(row.Grants); err != nil && len(row.Grants) > 0 {
			t.Errorf("%s: got %v, want valid grants", command, err)
		}
	}
}
