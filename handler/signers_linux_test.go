package handler

import (
	"crypto/ed25519"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/secgossip/secgossip/internal/problem"
)

var listedKey, otherKey = [32]byte{1}, [32]byte{2}

func signerLine(key [32]byte) string {
	public, _ := ssh.NewPublicKey(ed25519.PublicKey(key[:])) // fails only for another length
	return string(ssh.MarshalAuthorizedKey(public))
}

// protectedEngine is an Engine with one handler, which lists listedKey.
type protectedEngine struct {
	*Engine
	spec     Spec
	results  chan Result
	refusals chan Event
}

func launchProtected(t *testing.T, program string, settings Settings) protectedEngine {
	p := protectedEngine{spec: valueHandler(program), results: make(chan Result, 9), refusals: make(chan Event, 9)}
	settings.Signers = filepath.Join(folder(t), "signers")
	p.spec.Settings = settings
	p.writeSigners(t, signerLine(listedKey), 0o644)
	p.Engine = launch(t, Config{
		Specs:    []Spec{p.spec},
		OnResult: func(r Result) { p.results <- r }, OnRefusal: func(e Event, _ error) { p.refusals <- e },
	})
	return p
}

func (p protectedEngine) writeSigners(t *testing.T, text string, mode os.FileMode) {
	path := p.spec.Settings.Signers
	if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chmod(path, mode)); err != nil {
		t.Fatal(err)
	}
}

func (p protectedEngine) hasWarning(declared *problem.Declaration) bool {
	return len(listProblems(p.Engine, declared)) > 0
}

func signedBy(key [32]byte, e Event) *Event {
	e.ClientKey, e.Principal = key, "alice"
	return &e
}

// Threat K29: the attacker's client has the name of a listed client.
func TestUnlistedKeyNeitherRunsNorCancels(t *testing.T) {
	p := launchProtected(t, script(t, "exec sleep 60"), Settings{Cancel: true})
	deliver(p.Engine, *signedBy(listedKey, deployEvent("v1", 1)))
	waitUntil(t, "the listed key runs", func() bool { return p.Stats()[0].Running == 1 })
	run := p.jobs[0].active.listRuns()[0]
	deliver(p.Engine, *signedBy(otherKey, deployEvent("evil", 2)))
	if len(p.refusals) != 1 || run.ctx.Err() != nil || p.Stats()[0].Waiting > 0 {
		t.Fatalf("got %d refusals, the run's error %v and %+v; want only a refusal", len(p.refusals), run.ctx.Err(),
			p.Stats())
	}
}

// Threat K29: a keeper can write a listed key into a value.
func TestValueRunsOnlyWithTheRequestOfAListedKey(t *testing.T) {
	p := launchProtected(t, script(t, "cat"), Settings{})
	for text, request := range map[string]*Event{"forged": nil, "evil": signedBy(otherKey, deployValue("evil", 9))} {
		value := signedBy(listedKey, deployValue(text, 9))
		value.Request = request
		if got := p.ValueProgress(*value); got.Refusal == "" {
			t.Fatalf("%s: got %+v, want a refusal", text, got)
		}
		p.SetValues([]Event{*value})
		waitUntil(t, "it is refused", func() bool { return len(p.refusals) > 0 })
		<-p.refusals
		if got := p.jobs[0].values.Progress("deploy").CurrentValue; got.ID != "" {
			t.Fatalf("%s: the tracker has %+v, want nothing", text, got)
		}
	}
	genuine := deployValue("v1", 1000)
	genuine.Request = signedBy(listedKey, deployValue("v1", 1))
	p.SetValues([]Event{genuine})
	if got := receive(t, p.results); got.Stdout.String() != "v1\n" || got.Event.LTime != 1 {
		t.Errorf("got %q with the number %d, want v1 with the number of its request", got.Stdout, got.Event.LTime)
	}
	if got := p.ValueProgress(deployValue("v1", 1000)); got.Completed != 1 || got.Refusal != "" {
		t.Errorf("without its request: got %+v, want a completed value", got)
	}
}

func TestRemovedKeyEndsItsWaitingRuns(t *testing.T) {
	dir := writableFolder(t)
	p := launchProtected(t, script(t, "cd "+dir+"; touch begun; until [ -e end ]; do sleep 0.02; done"),
		Settings{Writable: []string{dir}})
	deliver(p.Engine, *signedBy(listedKey, deployEvent("v1", 1)))
	deliver(p.Engine, *signedBy(listedKey, deployEvent("v2", 2)))
	waitUntil(t, "the first run begins", func() bool { return fileExists(dir + "/begun") })
	p.writeSigners(t, signerLine(otherKey), 0o644)
	if err := os.WriteFile(dir+"/end", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "both events end", func() bool { return len(p.results)+len(p.refusals) == 2 })
	if len(p.refusals) != 1 || !p.hasWarning(problem.SignerRefused) {
		t.Errorf("got %d refusals and %v, want one refusal with its warning", len(p.refusals), p.Problems(nil))
	}
}

func TestUnusableSignersAllowNoRun(t *testing.T) {
	p, line := launchProtected(t, script(t, "true"), Settings{}), signerLine(listedKey)
	for text, mode := range map[string]os.FileMode{
		"": 0o644, line: 0o666, line + "damaged\n": 0o644, `from="192.0.2.1" ` + line: 0o644,
		line + strings.Repeat("\n", maxSignersSize): 0o644,
	} {
		p.writeSigners(t, text, mode)
		reload(t, p.Engine, p.spec)
		deliver(p.Engine, *signedBy(listedKey, deployEvent("v1", 1)))
		if len(p.refusals) != 1 || !p.hasWarning(problem.SignersUnusable) {
			t.Fatalf("%.99q with mode %o: got %d refusals, want one and a warning", text, mode, len(p.refusals))
		}
		<-p.refusals
	}
}

func TestHandlerThatCanBypassSignersIsNamed(t *testing.T) {
	dir, program := writableFolder(t), script(t, "true")
	p := launchProtected(t, program, Settings{Writable: []string{dir}, Actions: map[string]string{"restart": "true"}})
	for i, settings := range []Settings{
		{Writable: []string{dir}}, {Actions: map[string]string{"alias": "true"}}, {}, p.spec.Settings,
	} {
		other := everyEvent(program)
		other.Settings = settings
		reload(t, p.Engine, p.spec, other)
		if got := p.hasWarning(problem.SignersBypassed); got != (i < 2) {
			t.Errorf("%+v: got a warning: %t, want %t", settings, got, !got)
		}
	}
}

func TestSignersSurviveEditors(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(texts ...string) string { return texts[random.IntN(len(texts))] }
	for range 200 {
		text, want := pick("", "\ufeff"), make([][32]byte, 1+random.IntN(3))
		for i := range want {
			want[i][random.IntN(32)] = byte(random.Uint32())
			text += pick("", " ", "# note\n", "\r\n") + strings.TrimSpace(signerLine(want[i])) +
				pick("", " alice", "\tci job ") + pick("\n", "\r\n", "\r")
		}
		if got, err := parseSigners([]byte(text)); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%q: got %x, %v; want %x", text, got, err, want)
		}
	}
}

func FuzzParseSigners(f *testing.F) {
	f.Add([]byte(signerLine(listedKey)))
	f.Fuzz(func(t *testing.T, raw []byte) {
		if keys, err := parseSigners(raw); (err == nil) == (len(keys) == 0) {
			t.Errorf("got %d keys and the error %v, want either keys or an error", len(keys), err)
		}
	})
}
