package manual

import (
	"flag"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/machine"
)

var packagesFolder = flag.String("packages", "", "`FOLDER` with the image to run on a real Docker engine")

// findImage returns the path of the image for this processor. It skips the test without the -packages flag.
func findImage(t *testing.T) string {
	t.Helper()
	if *packagesFolder == "" {
		t.Skip("needs -packages: make docker runs it")
	}
	images, err := filepath.Glob(filepath.Join(*packagesFolder, "*_"+runtime.GOARCH+".oci.tar"))
	if err != nil || len(images) != 1 {
		t.Fatalf("got %v and the images %q, want one image", err, images)
	}
	return images[0]
}

// readContainerCommands returns the first block of the page that contains text.
func readContainerCommands(t *testing.T, text string) string {
	t.Helper()
	for _, s := range stepsOf(t, installPage) {
		if strings.Contains(s.script, text) {
			return s.script
		}
	}
	t.Fatalf("%s has no commands with %q", installPage, text)
	return ""
}

// readContainerAdvice returns the inline code that follows words in the page.
func readContainerAdvice(t *testing.T, words string) string {
	t.Helper()
	page := strings.Join(strings.Fields(readPage(t, installPage)), " ")
	_, rest, isFound := strings.Cut(page, words+" `")
	if !isFound {
		t.Fatalf("%s has no code after %q", installPage, words)
	}
	code, _, _ := strings.Cut(rest, "`")
	return code
}

// startAgentInDocker runs the image with the given home, as the page describes it for Docker.
func startAgentInDocker(t *testing.T, m *machine.Machine, image, home string) {
	t.Helper()
	m.StartDocker()
	m.Install(image, "root/bin/packages/"+filepath.Base(image))
	changes := strings.NewReplacer(
		"podman run", "docker run "+readContainerAdvice(t, "With Docker, add"),
		"podman", "docker",
		"web-1", home,
		"amd64", runtime.GOARCH,
	)
	run(m, changes.Replace(readContainerCommands(t, "podman run")))
}

// awaitMembersInDocker runs the page's check until the agent in the container lists count hosts as alive.
func awaitMembersInDocker(t *testing.T, m *machine.Machine, count int) {
	t.Helper()
	check := strings.ReplaceAll(readContainerAdvice(t, "Check with"), "podman", "docker")
	m.Await(check, func() (string, bool) {
		out, err := runInShell(m, check)
		return out, err == nil && strings.Count(out, " alive") == count
	})
}

func TestDockerImageStartsANewCluster(t *testing.T) {
	image := findImage(t)
	m := newHosts(t, "web-1")["web-1"]
	if out, err := runOnTerminal(m, readContainerCommands(t, " init ")); err != nil {
		t.Fatalf("got %v and %s, want a new home", err, out)
	}
	startAgentInDocker(t, m, image, "web-1")
	awaitMembersInDocker(t, m, 1)
}

func TestDockerImageFollowsRotationsAndRejoinsAfterARestart(t *testing.T) {
	image := findImage(t)
	h := newHosts(t, "web-1", "web-4")
	keeper := h["web-1"]
	dockerHost := h["web-4"]
	expectMembership := func() {
		t.Helper()
		awaitMembersInDocker(t, dockerHost, 2)
		h.awaitMembers("web-1", "web-1", "web-4")
		const want = "web-4: done"
		if out := keeper.MustRun("secgossip", "keys", "rotate"); !strings.Contains(out, want) {
			t.Fatalf("the rotation printed %q, want %q in it", out, want)
		}
	}

	h.createClusterOfOneHost()
	run(keeper, readContainerCommands(t, " pki issue "))
	run(keeper, "scp -rp web-4 root@"+addresses["web-4"]+":web-4")
	startAgentInDocker(t, dockerHost, image, "web-4")
	expectMembership()

	dockerHost.MustRun("systemctl", "stop", "docker")
	h.awaitMembers("web-1", "web-1")
	dockerHost.MustRun("systemctl", "start", "docker")
	expectMembership()
}

// createClusterOfOneHost starts a cluster on web-1.
func (h hosts) createClusterOfOneHost() {
	run(h["web-1"], "secgossip init --start --cluster prod --node web-1 --create-passphrase-file root.pass "+
		"--advertise "+addresses["web-1"])
}
