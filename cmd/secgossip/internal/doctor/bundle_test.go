package doctor

import (
	"strings"
	"testing"
)

// Secrets can reach a bundle through errors that quote settings, through the log, and through settings where
// users misplace them.
func TestBundleHasNoSecrets(t *testing.T) {
	b := &Bundle{Findings: map[string]string{
		`handler "user:x=TOKEN=planted1 /bin/true -p \"planted2 x\""`: "no such file; token sgt_planted3",
		"path":       "cannot open /bin/true",
		"other host": "handler user:y=curl -u ops:planted13 failed for user:y",
		"key":        "-----BEGIN PRIVATE KEY-----\nplanted4\n-----END PRIVATE KEY-----",
	}}
	b.addSettings(`bind: 203.0.113.7 # planted5
retry-join: ["exec:/bin/ask --key planted6"]
event-handler:
  - user:deploy=TOKEN=planted1 /bin/true -p "planted2 x"
"encrypt_key" : planted7
handlers:
- run: /bin/true planted8
tag: {role: planted9}
log-level: debug
`)
	b.AddLog(`level=WARN msg="handler failed" program="/bin/true planted8" stderr="payload \"planted10\" of it" exit=3 error="planted7 was wrong"
level=INFO msg=joined answered=2
{"level":"WARN","msg":"handler failed","stdout":"a \"planted11\" b","notes":"planted12","exit":4}
`)
	text, err := b.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "planted") {
		t.Errorf("it has a secret:\n%s", text)
	}
	for _, want := range []string{"bind: 203.0.113.7", "exec:/bin/ask", "event-handler: (left out)", "encrypt_key: (left out)", "log-level: debug", "/bin/true", "exit=3", `exit\":4`, "msg=joined answered=2"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("it lacks %q:\n%s", want, text)
		}
	}
}

// The log outlives the settings, so Hide cannot know the words of a former handler.
func TestBundleOmitsCommandLinesOfFormerHandlers(t *testing.T) {
	b := new(Bundle)
	b.AddLog(`msg="handler removed" handler="user:notify,member-failed=curl -u ops:planted1"
msg="problem solved" problem="handler *=curl -u ops:planted2 failed for user:notify"
{"msg":"handler added","handler":"user:notify=curl -u ops:planted3"}
msg="handler is degraded" handler=0 reason="handler \"query=curl -u ops:planted4\": no such user"
msg="handler failed" handler=1 event=user:greet user=nobody exit=3
msg="handler handlers/greet failed for user:greet (exit code 3)"
`)
	got := strings.Join(b.Log, "\n")
	if strings.Contains(got, "planted") || !strings.Contains(got, "exit=3") || !strings.Contains(got, "(exit code 3)") {
		t.Errorf("got %s, want both exit codes and no command line", got)
	}
}
