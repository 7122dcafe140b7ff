package ports

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Program returns the name and id of the program that has the port of an address, or
// nothing if that cannot be seen; see Listener.
func Program(address string) string {
	if pid := Listener(address); pid != "" {
		return Process(pid)
	}
	return ""
}

// Listener returns the id of the process that has the port of an address, TCP or UDP. It
// is empty if that cannot be seen: an ordinary user sees only its own processes. The
// files that it reads are described in proc(5) and in proc_net_tcp of the kernel's
// documentation.
func Listener(address string) (pid string) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return ""
	}
	sockets := make(map[string]bool)
	for _, table := range []string{"tcp", "tcp6", "udp", "udp6"} {
		addSockets(sockets, table, at)
	}
	links, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, link := range links {
		if target, err := os.Readlink(link); err == nil && sockets[target] {
			return strings.Split(link, "/")[2]
		}
	}
	return ""
}

// addSockets adds the sockets that keep others from listening at an address, by their names in /proc/PID/fd.
func addSockets(sockets map[string]bool, table string, at netip.AddrPort) {
	const listening = "0A" // TCP_LISTEN
	file, err := os.Open("/proc/net/" + table)
	if err != nil {
		return
	}
	defer file.Close()
	for lines := bufio.NewScanner(file); lines.Scan(); {
		// sl local_address rem_address st queues timer retransmits uid timeout inode ...
		fields := strings.Fields(lines.Text())
		if len(fields) > 9 && (fields[3] == listening || strings.HasPrefix(table, "udp")) && overlaps(parseLocal(fields[1]), at) {
			sockets["socket:["+fields[9]+"]"] = true
		}
	}
}

// overlaps reports whether two sockets cannot have these addresses at once: the port is the same, and the host too
// or one of them is all addresses.
func overlaps(a, b netip.AddrPort) bool {
	one, other := a.Addr().Unmap(), b.Addr().Unmap()
	return a.IsValid() && a.Port() == b.Port() && (one == other || one.IsUnspecified() || other.IsUnspecified())
}

// parseLocal parses an address of /proc/net: words of 32 bits in the byte order of the host, and a port. It returns
// an invalid one if the text is something else.
func parseLocal(text string) netip.AddrPort {
	host, port, _ := strings.Cut(text, ":")
	raw, err := hex.DecodeString(host)
	number, portErr := strconv.ParseUint(port, 16, 16)
	if err != nil || portErr != nil || len(raw)%4 != 0 {
		return netip.AddrPort{}
	}
	for word := range slices.Chunk(raw, 4) {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	addr, _ := netip.AddrFromSlice(raw)
	return netip.AddrPortFrom(addr, uint16(number))
}

// Parent returns the id of the parent of a process, or nothing if that process is gone.
func Parent(pid string) string {
	status, _ := os.ReadFile("/proc/" + pid + "/status")
	_, after, _ := strings.Cut(string(status), "\nPPid:\t")
	parent, _, _ := strings.Cut(after, "\n")
	return parent
}

// FirstUnprivileged returns the first port that every user may listen on; see ip-sysctl in the
// kernel's documentation.
func FirstUnprivileged() uint16 {
	text, _ := os.ReadFile("/proc/sys/net/ipv4/ip_unprivileged_port_start")
	port, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 16)
	if err != nil {
		return 1024
	}
	return uint16(port)
}

// Process returns the name and id of a process, as log lines and errors show them.
func Process(pid string) string {
	name, err := os.ReadFile("/proc/" + pid + "/comm")
	if err != nil {
		return "" // of another container, or gone
	}
	// A program may call itself anything. The log quotes it once more if it has to.
	shown := strconv.Quote(strings.TrimSpace(string(name)))
	return fmt.Sprintf("%s, process %s", shown[1:len(shown)-1], pid)
}
