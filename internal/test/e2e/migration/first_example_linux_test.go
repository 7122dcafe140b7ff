package migration

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// A handler for Serf appends to a file. Its user copies the fix from the log of `serf agent`, and reads no manual.
func TestPastedFixLetsAHandlerWriteItsFile(t *testing.T) {
	h := newHost(t)
	h.write("handler.sh", "#!/bin/sh\ncat >> OUT/mem.txt\n")
	h.must(h.Start(t.Context(), h.node)) // chooses the ports
	h.must(h.node.Stop())
	log, home := h.Log(h.node.Name), h.PathOf(h.node.Name)
	awaitMatch := func(path, pattern string) (match string) {
		t.Helper()
		h.must(lab.Await(t.Context(), func(context.Context) error {
			text, _ := os.ReadFile(path) // the file may not exist yet
			match = regexp.MustCompile(pattern).FindString(string(text))
			if match == "" {
				return fmt.Errorf("%s has %q, want %s", path, text, pattern)
			}
			return nil
		}))
		return match
	}
	// runAndAwait starts the agent with further flags, fires the event, and returns the awaited text.
	runAndAwait := func(flags, path, pattern string) string {
		t.Helper()
		h.must(os.Remove(log))
		agent := exec.Command("/bin/sh", "-c", h.text(fmt.Sprintf(
			"SECGOSSIP_HOME=%s exec DIR/serf agent -bind=%s -rpc-addr=%s -event-handler=user=DIR/handler.sh %s > %s",
			home, h.node.Gossip, h.node.RPC, flags, log)))
		h.must(agent.Start())
		defer agent.Wait()
		defer agent.Process.Signal(os.Interrupt)
		awaitMatch(log, "agent running")

		// Only the agent's flag names its address.
		_, err := h.Lab.Run(t.Context(), lab.Command{Args: []string{"--home", home, "handlers", "runs"}})
		h.must(err)
		_, err = h.Lab.Run(t.Context(), lab.Command{Args: []string{"--home", home, "keys", "rotate"}})
		if want := "--rpc-addr " + h.node.RPC; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a hint with %s", err, want)
		}
		h.serf(t.Context(), "event -coalesce=false memresponse xcxx")
		return awaitMatch(path, pattern)
	}
	flag := runAndAwait("", log, `--handler-writable=[^ ;]+`)
	runAndAwait(flag, h.text("OUT/mem.txt"), "xcxx")
}
