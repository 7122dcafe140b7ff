package manual

import (
	"flag"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/machine"
)

var composeProgram = flag.String("compose", "", "`PATH` of Docker Compose, to run on a real Docker engine")

// appImage is the name of the image in testdata/compose/compose.yaml, without a tag.
const appImage = "127.0.0.1:5000/app"

// composeHost is a host with a Docker engine and the example job for Compose.
type composeHost struct {
	*machine.Machine
}

// newComposeHost returns a host with an image for each release. testdata/compose/serve defines how the releases
// behave. newComposeHost skips the test without the -compose flag.
func newComposeHost(t *testing.T, releases ...string) composeHost {
	t.Helper()
	if *composeProgram == "" {
		t.Skip("needs -compose: make docker runs it")
	}
	h := newHosts(t, "web-1")
	h.createClusterOfOneHost()
	host := composeHost{h["web-1"]}
	host.StartDocker()
	host.importReleases(releases)
	host.Install(*composeProgram, "usr/local/lib/docker/cli-plugins/docker-compose")
	host.Install("testdata/compose/compose.yaml", "root/compose.yaml")
	run(host.Machine, "install -D -m 644 compose.yaml /opt/app/compose.yaml")
	host.MustRun("useradd", "--system", "--groups", "docker", "deploy")
	h.applyExamples([]string{"web-1"}, "compose")
	return host
}

// importReleases creates the images from this machine's BusyBox, which must be linked statically.
func (h composeHost) importReleases(releases []string) {
	h.T.Helper()
	h.Install("/usr/bin/busybox", "root/image/bin/busybox")
	h.Install("testdata/compose/serve", "root/image/bin/serve")
	run(h.Machine, "ln -s busybox image/bin/sh && tar -C image -cf /srv/image.tar .")
	for _, release := range releases {
		h.MustRun("docker", "import", "--change", "ENV RELEASE="+release, "--change", `CMD ["/bin/serve"]`,
			"/srv/image.tar", appImage+":"+release)
	}
}

// deploy rolls a release out, and checks that the release answers.
func (h composeHost) deploy(release string) {
	h.T.Helper()
	h.MustRun("secgossip", "set", "--rolling", "1", "deploy", release)
	h.expectAnswer(release)
}

// expectFailedDeploy checks that the rollout of a release fails, and prints the reason.
func (h composeHost) expectFailedDeploy(release, reason string) {
	h.T.Helper()
	out, err := h.Run("secgossip", "set", "--rolling", "1", "deploy", release)
	if err == nil || !strings.Contains(out, "failed for "+release) || !strings.Contains(out, reason) {
		h.T.Fatalf("%s: got %v and %s, want a failed run with %q", release, err, out, reason)
	}
}

// expectAnswer checks that a release answers on the published port, without a retry.
func (h composeHost) expectAnswer(release string) {
	h.T.Helper()
	got, err := h.Run("curl", "-fsS", "127.0.0.1:8080")
	if err != nil || got != release {
		h.T.Fatalf("got %v and %q, want an answer of the release %s", err, got, release)
	}
}

// findContainer returns the ID of the application's running container.
func (h composeHost) findContainer() string {
	h.T.Helper()
	return h.MustRun("docker", "ps", "--quiet")
}

// awaitEvent waits until the engine has recorded an event of a container.
func (h composeHost) awaitEvent(container, event string) {
	h.T.Helper()
	h.Await("the event "+event+" of the container "+container, func() (string, bool) {
		out := h.MustRun("docker", "events", "--since", "1h", "--until", "0s",
			"--filter", "container="+container, "--filter", "event="+event)
		return out, out != ""
	})
}

func TestDockerComposeReplacesAContainerOnlyWithAnotherImage(t *testing.T) {
	host := newComposeHost(t, "v1", "v2")
	host.deploy("v1")
	host.deploy("v2")
	container := host.findContainer()
	readStartTime := func() string {
		return host.MustRun("docker", "inspect", "--format", "{{.State.StartedAt}}", container)
	}
	before := readStartTime()

	host.expectFailedDeploy("unpublished", "connection refused")
	host.expectAnswer("v2")
	host.MustRun("secgossip", "set", "--wait", "deploy", "v2")
	if after := readStartTime(); after != before {
		t.Errorf("the container started at %s, want no start after %s", after, before)
	}
}

func TestDockerComposeFailsIfAReleaseNeverBecomesHealthy(t *testing.T) {
	host := newComposeHost(t, "v1", "unhealthy", "crashing")
	host.deploy("v1")
	for _, release := range []string{"unhealthy", "crashing"} {
		host.expectFailedDeploy(release, "log of "+release)
		host.MustRun("secgossip", "set", "--wait", "deploy", "v1")
		host.expectAnswer("v1")
	}
}

func TestDockerComposeFailsWithoutAHealthCheck(t *testing.T) {
	host := newComposeHost(t, "unhealthy")
	host.MustRun("sed", "-i", "/healthcheck/d", "/opt/app/compose.yaml")
	host.expectFailedDeploy("unhealthy", "healthcheck")
}

func TestDockerComposeRollsBackWhileTheOldContainerIsStopping(t *testing.T) {
	host := newComposeHost(t, "slow", "v2")
	host.deploy("slow")
	oldContainer := host.findContainer()

	host.MustRun("systemd-run", "--unit=rollout", "secgossip", "set", "--rolling", "1", "deploy", "v2")
	host.awaitEvent(oldContainer, "kill") // the engine has sent SIGTERM, which this release ignores
	host.expectAnswer("slow")
	host.MustRun("secgossip", "set", "--wait", "deploy", "slow")

	// After a false success, the old container would still answer until the engine has stopped it.
	host.awaitEvent(oldContainer, "die")
	host.expectAnswer("slow")
}
