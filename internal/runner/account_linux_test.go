package runner

import (
	"os"
	"strconv"
	"testing"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/settings"
)

func TestUserOfTheNetworkProcess(t *testing.T) {
	at := home.Home(t.TempDir())
	runs := settings.Plan{Handlers: make([]handler.Spec, 1)}
	who, err := chooseAccount(at, settings.Default(), runs)
	check(t, err)
	if os.Geteuid() != 0 {
		if who.isOtherUser || who.uid != os.Geteuid() {
			t.Errorf("got %+v, want ourselves", who)
		}
		if _, err := chooseAccount(at, settings.Settings{AgentUser: "root"}, settings.Plan{}); err == nil {
			t.Error("an ordinary user becomes root")
		}
		return
	}
	again, err := chooseAccount(at, settings.Default(), runs)
	check(t, err)
	if !who.isOtherUser || who.uid == 0 || who != again {
		t.Errorf("got %+v and %+v, want the same user twice, and not root", who, again)
	}
	for name, settings := range map[string]settings.Settings{
		"root":                {AgentUser: "root"},
		"0":                   {AgentUser: "0"},
		"nobody":              {AgentUser: "nobody"}, // the default user of handlers
		"no such":             {AgentUser: "no-such-user"},
		"that of handlers":    {AgentUser: "daemon", HandlerUser: "daemon"},
		"that, by its number": {AgentUser: "daemon", HandlerUser: "1"},
	} {
		if who, err := chooseAccount(at, settings, runs); err == nil {
			t.Errorf("%s: got %+v, want an error", name, who)
		}
	}
	runs.Handlers[0].Settings.User = "daemon"
	if who, err := chooseAccount(at, settings.Settings{AgentUser: "daemon"}, runs); err == nil {
		t.Errorf("that of one handler: got %+v, want an error", who)
	}
}

// systemd gives the uids from 60001 to 60705 and from 61184 to 65519 to users that /etc/passwd does not list.
func TestUIDWithoutAccountIsNoneOfSystemd(t *testing.T) {
	for i := range 100 {
		who, err := dynamicAccount(home.Home("/srv/home-" + strconv.Itoa(i)))
		if err != nil || who.uid <= 60705 || who.uid >= 61184 {
			t.Fatalf("got the uid %d (%v), want 60706 to 61183", who.uid, err)
		}
	}
}
