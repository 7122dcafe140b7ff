package client_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/missing"
)

func TestCurlCommandsOfTheManualWork(t *testing.T) {
	for _, program := range []string{"curl", "perl"} {
		if _, err := exec.LookPath(program); err != nil {
			missing.Skipf(t, "%v", err)
		}
	}
	page, err := os.ReadFile("../docs/reference/api.md")
	if err != nil {
		t.Fatal(err)
	}
	dir, addr := makeAgentHome(t, time.Now())
	runAgent(t, dir, addr)
	local := strings.NewReplacer("/etc/secgossip", dir, "127.0.0.1:7373", addr)
	for call, want := range map[string]string{"ListMembers": `"name": ?"web-1"`, "StreamLogs": `(?m)^\{"lines":.*\}$`} {
		block := regexp.MustCompile("```sh web-1\n([^`]*AgentService/" + call + "[^`]*)```").FindSubmatch(page)
		if block == nil {
			t.Fatalf("the page has no command for %s", call)
		}
		command := exec.CommandContext(t.Context(), "sh", "-ec", local.Replace(string(block[1])))
		command.Env = []string{"HOME=" + t.TempDir(), "PATH=" + os.Getenv("PATH")}
		if got, err := command.CombinedOutput(); err != nil || !regexp.MustCompile(want).Match(got) {
			t.Errorf("%s: got %q, %v, want %s", call, got, err, want)
		}
	}
}
