package manual

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// moveHost gives a host another address, and restarts its agent. The host's settings keep the previous address.
func (h hosts) moveHost(name, to string) {
	h[name].MustRun("sh", "-ec", fmt.Sprintf("systemctl stop secgossip; ip addr add %s/24 dev eth0; "+
		"ip addr del %s/24 dev eth0; systemctl start secgossip", to, addresses[name]))
}

// repeatOnLaptop repeats a line on the laptop until it succeeds.
func (h hosts) repeatOnLaptop(line string) {
	h["laptop"].T.Helper()
	h.onLaptop(0, "for i in $(seq 30); do { "+line+"; } >/dev/null 2>&1 && break; sleep 1; done; "+line)
}

// Each keeper moves in turn, and then serves the cluster alone. The user only follows the hint of `status`.
func TestEachKeeperMovesAndThenWorksAlone(t *testing.T) {
	h := newHostsWithSSH(t)
	h.listHosts("web-1 root@203.0.113.7", "web-2 root@198.51.100.9")
	h.onLaptop(0, initList)
	const (
		newSecret = "secgossip invite client %s --life 180d --grant event:greet | secgossip enroll --out - > %[1]s.secret"
		pipeline  = "export SECGOSSIP_HOME=$(mktemp -d); secgossip enroll < %s.secret && secgossip event --node %s greet ci"
	)
	for _, move := range []struct{ keeper, to, other, guest string }{
		{"web-1", "192.0.2.71", "web-2", "web-3"},
		{"web-2", "192.0.2.72", "web-1", "web-4"},
	} {
		h.onLaptop(0, "secgossip status", "All is well")
		h.moveHost(move.keeper, move.to)
		h.repeatOnLaptop(fmt.Sprintf("secgossip members --status alive | grep '%s *%s:'", move.keeper, move.to))
		h.onLaptop(5, "secgossip agents 2>&1", move.keeper+" is alive")
		status := h.onLaptop(1, "secgossip status 2>&1")
		hint := regexp.MustCompile("run `(secgossip agents add .*?)` and `(secgossip agents remove .*?)`")
		commands := hint.FindAllStringSubmatch(status, -1)
		if len(commands) != 1 {
			t.Fatalf("got the commands %q, expected one hint for the new address", commands)
		}
		h.onLaptop(0, strings.Join(commands[0][1:], " && "))
		h.onLaptop(0, "secgossip status && secgossip agents", "All is well")

		h[move.other].MustRun("systemctl", "stop", "secgossip")
		if out := h.onLaptop(0, "secgossip status 2>&1"); strings.Contains(out, "cannot call its agent") {
			t.Error("status warns of the agent of a host that has stopped")
		}
		h.onLaptop(0, fmt.Sprintf("echo %s root@%s all >> site/hosts", move.guest, addresses[move.guest]))
		h.onLaptop(0, fmt.Sprintf("secgossip invite %s --from site/hosts", move.guest), move.guest+": joined")
		client := "ci-" + move.keeper
		h.onLaptop(0, fmt.Sprintf(newSecret, client))
		h.onLaptop(0, fmt.Sprintf(pipeline, client, move.guest)+" 2>&1", move.guest+": done")

		h[move.other].MustRun("systemctl", "start", "secgossip")
		h.repeatOnLaptop(fmt.Sprintf("secgossip members --status alive | grep %s", move.other))
		h.repeatOnLaptop("secgossip status")
	}

	// Behind NAT, a keeper does not know its new address. The command in the error corrects it.
	h["web-1"].MustRun("sh", "-ec", `ip addr add 10.0.0.9/24 dev eth0; ip addr del 192.0.2.71/24 dev eth0
		nft 'table ip mapping {
			chain in { type nat hook prerouting priority -100; ip daddr 192.0.2.71 dnat to 10.0.0.9; }
			chain out { type nat hook postrouting priority 100; oifname eth0 snat to 192.0.2.71; }
		}'`)
	for name, m := range h {
		if name != "web-1" {
			m.MustRun("ip", "route", "add", "192.0.2.71", "via", "10.0.0.9", "dev", "eth0", "onlink")
		}
	}
	h["laptop"].MustRun("nft", "table ip outside { chain out { type filter hook output priority 0; "+
		"ip daddr 10.0.0.9 reject; }; }")
	h["web-1"].MustRun("systemctl", "restart", "secgossip")
	h.repeatOnLaptop("secgossip --rpc-addr web-1@192.0.2.71:7373 status --wait converged")
	const enroll = "secgossip --rpc-addr web-1@192.0.2.71:7373 invite client dana --grant members:read | " +
		"secgossip --home dana enroll 2>&1"
	h.onLaptop(3, enroll, "secgossip invite NAME --role keeper --via HOST --advertise ADDRESS")
	h.onLaptop(0, "secgossip invite web-1 --role keeper --via root@192.0.2.71 --advertise 192.0.2.71")
	h.onLaptop(0, enroll+" && secgossip --home dana members", "web-1 +192.0.2.71")
}
