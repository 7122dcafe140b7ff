package lab

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// Network is a set of network namespaces that a bridge connects. The bridge has its own namespace, so that
// the host's network stays unchanged.
type Network struct {
	hub        *Namespace
	namespaces []*Namespace
}

// Namespace is one host of a Network. Its interface eth0 is connected to the bridge.
type Namespace struct {
	Name  string // name of the namespace for ip(8)
	Addrs []netip.Prefix
}

// WhyNoNetworks returns the reason why a Network cannot be created on this machine, for t.Skip. It returns ""
// if it can.
func WhyNoNetworks(ctx context.Context) string {
	if runtime.GOOS != "linux" {
		return "network namespaces need Linux"
	}
	if os.Geteuid() != 0 {
		return "network namespaces need root"
	}
	for _, program := range []string{"ip", "nft"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Sprintf("network namespaces need %s, which is not installed", program)
		}
	}
	// Try it, because root in a container may lack the capability, or the kernel may lack support.
	n, err := NewNetwork(ctx)
	if err != nil {
		return fmt.Sprintf("network namespaces cannot be made: %v", err)
	}
	_, err = n.hub.Run(ctx, "nft", "list", "ruleset")
	if err = errors.Join(err, n.Remove()); err != nil {
		return fmt.Sprintf("network namespaces cannot be made: %v", err)
	}
	return ""
}

// NewNetwork creates a network without hosts. If it fails, it cleans up.
func NewNetwork(ctx context.Context) (*Network, error) {
	// The process ID identifies the owner, and the random part makes the name unique within the process.
	n := &Network{hub: &Namespace{Name: fmt.Sprintf("secgossip-%d-%s", os.Getpid(), strings.ToLower(rand.Text()[:8]))}}
	if err := addNamespace(ctx, n.hub); err != nil {
		return nil, err
	}
	if err := n.hub.ip(ctx, "link add bridge type bridge", "link set bridge up"); err != nil {
		return nil, errors.Join(err, n.Remove())
	}
	return n, nil
}

// Add adds a host with the given IPv4 or IPv6 addresses. All addresses on the bridge can reach each other
// directly, even across subnets.
func (n *Network) Add(ctx context.Context, addrs ...netip.Prefix) (*Namespace, error) {
	number := len(n.namespaces) + 1
	space := &Namespace{Name: fmt.Sprintf("%s-%d", n.hub.Name, number), Addrs: addrs}
	if err := addNamespace(ctx, space); err != nil {
		return nil, err
	}
	n.namespaces = append(n.namespaces, space) // append now, so that Remove cleans up after an error
	err := n.hub.ip(ctx,
		fmt.Sprintf("link add port%d type veth peer name eth0 netns %s", number, space.Name),
		fmt.Sprintf("link set port%d master bridge up", number),
	)
	if err != nil {
		return nil, err
	}
	lines := []string{"link set lo up", "link set eth0 up"}
	families := make(map[string]bool)
	for _, addr := range addrs {
		if addr.Addr().Is4() {
			lines = append(lines, fmt.Sprintf("addr add %s dev eth0", addr))
			families["-4"] = true
		} else {
			// Skip duplicate address detection, so that an agent can bind the address at once.
			lines = append(lines, fmt.Sprintf("addr add %s dev eth0 nodad", addr))
			families["-6"] = true
		}
	}
	for family := range families {
		lines = append(lines, family+" route add default dev eth0")
	}
	return space, space.ip(ctx, lines...)
}

// Remove removes the network. Stop its processes first.
func (n *Network) Remove() error {
	// Use a new context, so that the cleanup also runs after an interrupt.
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	var problems []error
	for _, space := range append(n.namespaces, n.hub) {
		_, err := captureStdout(ctx, "", "ip", "netns", "del", space.Name)
		problems = append(problems, err, os.RemoveAll(space.etc()))
	}
	return errors.Join(problems...)
}

func addNamespace(ctx context.Context, space *Namespace) error {
	_, err := captureStdout(ctx, "", "ip", "netns", "add", space.Name)
	return err
}

// Prefix returns the wrapper command that executes a program in this namespace.
func (n *Namespace) Prefix() []string { return []string{"ip", "netns", "exec", n.Name} }

// Run runs a program in this namespace and returns its standard output.
func (n *Namespace) Run(ctx context.Context, argv ...string) (string, error) {
	return captureStdout(ctx, "", append(n.Prefix(), argv...)...)
}

// WriteHostsFile sets the lines of /etc/hosts for this namespace. The first call must precede the start of the
// processes that need the names. Later calls update the names for running processes.
func (n *Namespace) WriteHostsFile(lines ...string) error {
	if err := os.MkdirAll(n.etc(), 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(n.etc(), "hosts"), []byte("127.0.0.1 localhost\n"+strings.Join(lines, "\n")+"\n"), 0o644)
}

// etc returns the folder whose files `ip netns exec` mounts over the files in /etc.
func (n *Namespace) etc() string { return filepath.Join("/etc/netns", n.Name) }

// Filter adds nft(8) rules to the packet filter of this namespace.
func (n *Namespace) Filter(ctx context.Context, rules string) error {
	_, err := captureStdout(ctx, rules, append(n.Prefix(), "nft", "-f", "-")...)
	return err
}

// Unfilter removes all packet filter rules of this namespace.
func (n *Namespace) Unfilter(ctx context.Context) error { return n.Filter(ctx, "flush ruleset\n") }

// ip runs ip(8) in this namespace, once for each line of arguments.
func (n *Namespace) ip(ctx context.Context, lines ...string) error {
	for _, line := range lines {
		if _, err := captureStdout(ctx, "", append([]string{"ip", "-n", n.Name}, strings.Fields(line)...)...); err != nil {
			return err
		}
	}
	return nil
}

// captureStdout runs a program and returns its standard output. If the program fails, the error contains its
// standard error.
func captureStdout(ctx context.Context, stdin string, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	var stdout, stderr strings.Builder
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &stdout, &stderr
	cmd.SysProcAttr = processGroupAttr()
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, strings.TrimSpace(stderr.String()))
	}
	return stdout.String(), nil
}
