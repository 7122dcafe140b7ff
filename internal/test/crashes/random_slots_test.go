package crashes

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// hostSlot holds the address and the disk of a host. The successor of an evicted host gets the same slot.
type hostSlot struct {
	addr  netip.Addr
	disk  string         // folder for state; a separate file system if the test runs as root
	space *lab.Namespace // nil unless the test runs as root
}

func (p hostSlot) gossipAddr() string { return netip.AddrPortFrom(p.addr, 17946).String() }
func (p hostSlot) rpcAddr() string    { return netip.AddrPortFrom(p.addr, 17373).String() }

const (
	clusterSize = 3
	diskSize    = 512 << 20
)

// makeSlots creates the slots of all hosts. Each slot has its own loopback address, so that no other test
// takes its ports while its agent is down.
func (w *world) makeSlots() {
	if runtime.GOOS != "linux" {
		w.Skip("needs several loopback addresses")
	}
	var network *lab.Network
	if why := lab.WhyNoNetworks(w.Context()); why != "" {
		w.Logf("no disk is full and no network is cut: %s", why)
	} else {
		var err error
		network, err = lab.NewNetwork(w.Context())
		w.must(err)
		w.Cleanup(func() { w.must(network.Remove()) })
	}
	second, third := byte(1+rand.N(254)), byte(rand.N(256))
	for i := range byte(clusterSize) {
		p := hostSlot{addr: netip.AddrFrom4([4]byte{127, second, third, i + 1}), disk: w.PathOf(fmt.Sprint("disk-", i+1))}
		w.must(errors.Join(os.Mkdir(p.disk, 0o755), os.Chmod(p.disk, 0o755)))
		if network != nil {
			var err error
			p.addr = netip.AddrFrom4([4]byte{10, 0, 0, i + 1})
			p.space, err = network.Add(w.Context(), netip.PrefixFrom(p.addr, 24))
			w.must(err)
			w.must(runTool("mount", "-t", "tmpfs", "-o", fmt.Sprint("mode=755,size=", diskSize), "tmpfs", p.disk))
			w.Cleanup(func() { w.must(runTool("umount", "--lazy", p.disk)) })
		}
		w.slots = append(w.slots, p)
	}
}

// dropPackets drops all packets from and to other hosts. Commands on the host still reach its agent.
const dropPackets = `table inet cut {
	chain input { type filter hook input priority 0; iifname "eth0" drop; }
	chain output { type filter hook postrouting priority 0; oifname "eth0" drop; }
}
`

// takeSpace uses up the free space of the disk. It shrinks the disk first, to save memory and time.
func (p hostSlot) takeSpace() error {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(p.disk, &fs); err != nil {
		return err
	}
	const slack = 4 << 20 // the agent writes meanwhile
	if err := p.resizeDisk((fs.Blocks-fs.Bfree)*uint64(fs.Bsize) + slack); err != nil {
		return err
	}
	if err := os.WriteFile(p.fillerPath(), make([]byte, 2*slack), 0o600); !errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("filling %s: got %v, want %w", p.disk, err, syscall.ENOSPC)
	}
	return nil
}

// returnSpace undoes takeSpace.
func (p hostSlot) returnSpace() error {
	return errors.Join(p.resizeDisk(diskSize), os.Remove(p.fillerPath()))
}

func (p hostSlot) fillerPath() string { return filepath.Join(p.disk, "filler") }

func (p hostSlot) resizeDisk(bytes uint64) error {
	return runTool("mount", "-o", fmt.Sprint("remount,size=", bytes), p.disk)
}

func runTool(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w: %s", name, args, err, out)
	}
	return nil
}
