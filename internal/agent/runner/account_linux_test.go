package runner

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/test/loopback"
)

func TestUserOfTheNetworkProcess(t *testing.T) {
	at := homedir.Home(t.TempDir())
	const runs = "event-handler=/bin/true"
	who, err := chooseAccount(at, loopback.Settings(runs))
	check(t, err)
	if os.Geteuid() != 0 {
		if who.isOtherUser || who.uid != os.Geteuid() {
			t.Errorf("got %+v, want ourselves", who)
		}
		if _, err := chooseAccount(at, loopback.Settings("agent-user=root")); err == nil {
			t.Error("an ordinary user becomes root")
		}
		return
	}
	again, err := chooseAccount(at, loopback.Settings(runs))
	check(t, err)
	if !who.isOtherUser || who.uid == 0 || who != again {
		t.Errorf("got %+v and %+v, want the same user twice, and not root", who, again)
	}
	for name, flags := range map[string][]string{
		"root":                {"agent-user=root"},
		"0":                   {"agent-user=0"},
		"nobody":              {"agent-user=nobody"}, // the default user of handlers
		"no such":             {"agent-user=no-such-user"},
		"that of handlers":    {"agent-user=daemon", "handler-user=daemon"},
		"that, by its number": {"agent-user=daemon", "handler-user=1"},
	} {
		if who, err := chooseAccount(at, loopback.Settings(append(flags, runs)...)); err == nil {
			t.Errorf("%s: got %+v, want an error", name, who)
		}
	}
	own := loopback.Settings(runs, "agent-user=daemon")
	own.Handlers[0].Settings.User = "daemon"
	if who, err := chooseAccount(at, own); err == nil {
		t.Errorf("that of one handler: got %+v, want an error", who)
	}
}

// systemd gives the uids from 60001 to 60705 and from 61184 to 65519 to users that /etc/passwd does not list.
func TestUIDWithoutAccountIsNoneOfSystemd(t *testing.T) {
	for i := range 100 {
		who, err := dynamicAccount(homedir.Home("/srv/home-" + strconv.Itoa(i)))
		if err != nil || who.uid <= 60705 || who.uid >= 61184 {
			t.Fatalf("got the uid %d (%v), want 60706 to 61183", who.uid, err)
		}
	}
}

// Threat L14.
func TestActionNeverRunsAsTheNetworkProcess(t *testing.T) {
	network := Account{uid: 4321, isOtherUser: true}
	for user, want := range map[string]string{"4321": "network process", "4322": "<nil>"} {
		home := homedir.Home(t.TempDir())
		check(t, os.WriteFile(home.Config(), []byte("actions: {a: {run: id, user: "+user+"}}"), 0o600))
		values, err := settings.NewFiles(home, nil).Read()
		check(t, err)
		chosen, err := values.Parse()
		check(t, err)
		if err := network.checkDistinctFromHandlers(chosen); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("user %s: got %v, want %q", user, err, want)
		}
	}
}
