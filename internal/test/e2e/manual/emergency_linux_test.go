package manual

import (
	"strings"
	"testing"
)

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
	h.createClusterFromLaptop(t)
	h.runSections(t, hostsPage, nil, "Add a host")
	h.awaitOnLaptop("4")
	h.runSections(t, hostsPage, nil, "Remove a host", "A host was off for more than a month")
	h.runSections(t, keysPage, nil, "A client has expired")
	h.awaitOnLaptop("3")
	h.runSections(t, hostsPage, nil, "Add a keeper")
	loseDisk(h["web-3"])
	h.runSections(t, hostsPage, nil, "Retire a keeper")
	loseDisk(h["web-1"])
	h.runSections(t, hostsPage, nil, "A reinstalled keeper")
	h.awaitOnLaptop("2")
}

// Each keeper has issued a client with its own name, which the other keepers have not seen.
func TestRetiredKeeperStrandsNoClientOfAnotherKeeper(t *testing.T) {
	h := newHostsWithSSH(t)
	h.createClusterFromLaptop(t)
	h.runSections(t, hostsPage, nil, "Add a keeper")
	const inDefaultHome = "secgossip --home .config/secgossip "
	out := h.onLaptop(0, inDefaultHome+"evict web-3 --reason lost --keep-invited 2>&1", "web-3 was a keeper")
	if strings.Contains(out, "need a new invitation") {
		t.Error("evict asks for a new invitation, want none")
	}
	h["web-2"].MustRun("secgossip", "--rpc-addr", "web-1@203.0.113.7:7373", "members")
}

func TestGuidesForTheftsWorkFromTheLaptop(t *testing.T) {
	h := newHostsWithSSH(t)
	h.createClusterFromLaptop(t)
	h["laptop"].MustRun("sh", "-c", "cd; mv .config/secgossip thief")
	h.runSections(t, emergencyPage, nil, "The laptop with the root key")
	h.onLaptop(4, "secgossip --home thief members")
	h.awaitOnLaptop("3")
	h.runSections(t, emergencyPage, nil, "A keeper")
	h.awaitOnLaptop("2")
	h.runSections(t, keysPage, nil, "Replace the root key")

	// A copy of the home has the same files as a backup.
	const callWithBackup = "secgossip --home finder members"
	h.onLaptop(0, "cp -Rp .config/secgossip finder && "+callWithBackup)
	h.runSections(t, emergencyPage, nil, "A backup")
	h.onLaptop(4, callWithBackup)
	h.awaitOnLaptop("2")

	h.runSections(t, emergencyPage, nil, "The root key is lost")
	h.onLaptop(0, "secgossip --home new-cluster members", "web-2 .*alive")
}

// The hint of `pki rotate` must repair a skipped keeper. An evicted host must not count as joined.
func TestInviteRepairsOrRefusesAFormerMember(t *testing.T) {
	h := newHostsWithSSH(t)
	h.mapSecondHost()
	const (
		pass       = " --passphrase-file root.pass"
		makeKeeper = "secgossip invite web-2 --role keeper --via root@198.51.100.9" + pass
		addHost    = "secgossip invite web-3 --via deploy@192.0.2.33"
	)
	h.onLaptop(0, "secgossip init --cluster prod --node web-1 --create-passphrase-file root.pass --via root@203.0.113.7")
	h.onLaptop(0, makeKeeper+" && "+addHost)
	h["web-2"].MustRun("systemctl", "stop", "secgossip")
	h.onLaptop(0, "secgossip pki rotate --without web-2 --new-passphrase-file root.pass"+pass,
		"invite web-2 --role keeper --via HOST", `certify these keepers: web-1\.`)
	h.onLaptop(0, makeKeeper, "web-2: joined")
	h.onLaptop(0, "secgossip invite web-1 --role keeper --via root@203.0.113.7") // needs no passphrase
	h["web-2"].MustRun("systemctl", "restart", "secgossip")
	h.onLaptop(0, "secgossip --rpc-addr web-2@198.51.100.9:7373 status --wait converged")
	h.onLaptop(0, "secgossip --rpc-addr web-2@198.51.100.9:7373 invite client ci --grant admin | "+
		"secgossip --home ci enroll")
	h.onLaptop(0, "secgossip --home ci --rpc-addr web-1@203.0.113.7:7373 members")
	h["web-2"].MustRun("secgossip", "keys", "rotate") // the former client of that host has ended

	// web-4 is off during its eviction.
	h.onLaptop(0, "secgossip invite web-4 --via root@198.51.100.77")
	h["web-4"].MustRun("systemctl", "stop", "secgossip")
	h.onLaptop(1, "secgossip evict web-4 && secgossip invite web-4 --via root@198.51.100.77", "is the evicted host web-4")

	// web-3 misses its eviction, and still counts its members.
	h["web-3"].MustRun("nft",
		"table ip cut { chain in { type filter hook input priority 0; th sport 7946 drop; th dport 7946 drop; }; }")
	h.onLaptop(0, "secgossip evict web-3")
	h.onLaptop(1, addHost, "is the evicted host web-3")
}
