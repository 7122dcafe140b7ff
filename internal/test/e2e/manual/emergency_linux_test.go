package manual

import "testing"

// awaitOnLaptop waits until the laptop's default home sees exactly count live members.
func (h hosts) awaitOnLaptop(count string) {
	m := h["laptop"]
	m.T.Helper()
	m.Await(count+" live members", func() (string, bool) {
		out, _ := m.Run("sh", "-c", "secgossip --home ~/.config/secgossip members --status alive 2>/dev/null | wc -l")
		return out, out == count
	})
}

func TestGuidesForLostHostsWorkFromTheLaptop(t *testing.T) {
	h := newHostsWithSSH(t)
	h.run(t, "docs/guides/getting-started.md", nil)
	h.run(t, "docs/guides/add-host.md", nil)
	h.awaitOnLaptop("4")
	h.run(t, "docs/guides/remove-host.md", nil)
	h.run(t, "docs/guides/certificates.md", nil)
	h.awaitOnLaptop("3")
	h.run(t, "docs/guides/keepers.md", map[string]func(){
		"Retire or replace a lost keeper": func() { loseDisk(h["web-3"]) },
		"A reinstalled keeper":            func() { loseDisk(h["web-1"]) },
	})
	h.awaitOnLaptop("2")
}

func TestGuidesForTheftsWorkFromTheLaptop(t *testing.T) {
	h := newHostsWithSSH(t)
	h.run(t, "docs/guides/getting-started.md", nil)
	h["laptop"].MustRun("sh", "-c", "cd; mv .config/secgossip thief")
	h.runSections(t, "docs/guides/stolen.md", nil, "The laptop with the root key")
	h.onLaptop(4, "secgossip --home thief members")
	h.awaitOnLaptop("3")
	h.run(t, "docs/guides/stolen-keeper.md", nil)
	h.awaitOnLaptop("2")
	h.run(t, "docs/guides/root.md", nil)
	h.onLaptop(0, "secgossip --home new-cluster members", "web-2 .*alive")
}
