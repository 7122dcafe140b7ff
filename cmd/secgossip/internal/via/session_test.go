package via

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/prompt"
)

// newMockSession returns a Session whose ssh passes the inspection, and then runs a script. In that script, $login is
// the number of the login, and `answer NAME` answers one request. countLogins returns the number of logins so far.
func newMockSession(t *testing.T, script string) (_ *Session, countLogins func() int) {
	t.Helper()
	counter := filepath.Join(t.TempDir(), "logins")
	t.Setenv("COUNTER", counter)
	installPrograms(t, map[string]string{"ssh": `test $1 = -G && exit
		echo >>"$COUNTER"; login=0; while read -r line; do login=$((login + 1)); done <"$COUNTER"
		answer() { read -r request && echo '{"Membership":{"Node":"'$1'"}}'; }
		echo ` + greeting + `; echo 0 0 "$TIME" machine; read -r line; echo ` + greeting + "\n" + script})
	acceptMachine := func(Machine) error { return nil }
	s := NewSession(Login{Destination: "web"}, acceptMachine, time.Second, &prompt.Prompter{Stderr: io.Discard})
	t.Cleanup(s.Close)
	return s, func() int {
		text, _ := os.ReadFile(counter) // empty before the first login
		return len(text)
	}
}

func TestSessionLogsInAgainOnlyAfterALostConnection(t *testing.T) {
	for name, c := range map[string]struct {
		script, wantError string
		wantLogins        int
	}{
		"open":     {"answer a; answer a", "<nil>", 1},
		"lost":     {"answer a", "<nil>", 2},
		"refusing": {`answer a; read -r request; echo '{"Error":"full disk"}'`, "on web: full disk", 1},
		"renamed":  {"answer a; answer b", "changed its name", 1},

		"lost and renamed": {"answer name-$login", "changed its name", 2},
	} {
		s, countLogins := newMockSession(t, c.script)
		if _, err := s.Connect(t.Context()); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		_, err := s.Connect(t.Context())
		if !strings.Contains(fmt.Sprint(err), c.wantError) || countLogins() != c.wantLogins {
			t.Errorf("%s: got %v after %d logins, want %s after %d", name, err, countLogins(), c.wantError, c.wantLogins)
		}
	}
}

// During the authentication, ssh waits for the server only as long as the product of the two options.
func TestSessionWaitsTwoMinutesForTheApprovalOfALogin(t *testing.T) {
	s, _ := newMockSession(t, "answer a")
	host, err := s.Connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got, want := strings.Join(host.ssh.Args, " "), "-o ServerAliveInterval=20 -o ServerAliveCountMax=6"
	if !strings.Contains(got, want) {
		t.Errorf("got %.300s, want %s", got, want)
	}
}

func TestLoginOffersOnlyAConnectionThatOutlivesIt(t *testing.T) {
	for persist, want := range map[string]bool{"no": true, "600": false} {
		installPrograms(t, map[string]string{"ssh": `test $1 = -G && { echo controlpersist ` + persist + `; exit; }
			echo ` + greeting + `; read -r request; echo {}`})
		host, err := Connect(t.Context(), Login{Destination: "web"}, time.Second, &prompt.Prompter{Stderr: io.Discard})
		if err != nil {
			t.Fatal(err)
		}
		host.Close()
		if got := slices.Contains(host.ssh.Args, "ControlMaster=no"); got != want {
			t.Errorf("ControlPersist %s: ControlMaster=no is passed: %t, want %t", persist, got, want)
		}
	}
}

func TestInspectionRevealsAWrongClock(t *testing.T) {
	for seconds, want := range map[string]string{
		fmt.Sprint(time.Now().Unix()):                 "<nil>",
		fmt.Sprint(time.Now().Add(time.Hour).Unix()):  "ahead of this machine",
		fmt.Sprint(time.Now().Add(-time.Hour).Unix()): "behind this machine",
		"": "<nil>", // the host has no `date`
	} {
		t.Setenv("TIME", seconds)
		s, _ := newMockSession(t, "read -r line")
		shell, err := s.OpenShell(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(shell.CheckClock()); !strings.Contains(got, want) {
			t.Errorf("time %q: got %s, want %s", seconds, got, want)
		}
	}
}

// lineChannel is a writer that sends each write as a string.
type lineChannel chan string

func (c lineChannel) Write(text []byte) (int, error) {
	c <- string(text)
	return len(text), nil
}

func TestScriptNamesAHangingLogin(t *testing.T) {
	installPrograms(t, map[string]string{"ssh": "test $1 = -G || exec /bin/sleep 60"})
	shown := make(lineChannel, 1)
	s := NewSession(Login{Destination: "root@web", Label: "web-2"}, func(Machine) error { return nil }, time.Second,
		&prompt.Prompter{Stdin: strings.NewReader(""), Stderr: shown})
	if delay, limit := s.login.noticeDelay, s.login.timeLimit(); delay != 15*time.Second || limit != 3*time.Minute {
		t.Errorf("got a notice after %s and the limit %s, want the 15 s and 3 minutes of the manual", delay, limit)
	}
	s.login.noticeDelay = time.Millisecond
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	result := make(chan error, 1)
	go func() {
		_, err := s.Connect(ctx)
		result <- err
	}()
	select {
	case got := <-shown:
		if want := "secgossip: still waiting for the login to web-2\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	case err := <-result:
		t.Fatalf("got %v, want a notice first", err)
	}
	interrupt()
	if err := <-result; !errors.Is(err, ErrInterrupted) {
		t.Errorf("got %v, want an interruption", err)
	}
}
