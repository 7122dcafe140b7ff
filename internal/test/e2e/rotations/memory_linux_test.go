package rotations

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"debug/buildinfo"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
	"github.com/secgossip/secgossip/internal/test/missing"
	"github.com/secgossip/secgossip/keyring"
)

// needle is a secret to search for. It is split into pieces of 8 bytes, so that partial copies are found too.
type needle struct {
	description string
	pieces      []uint64
}

func newNeedle(what string, raw []byte) needle {
	n := needle{description: what}
	for piece := range slices.Chunk(raw, 8) {
		n.pieces = append(n.pieces, binary.LittleEndian.Uint64(piece))
	}
	return n
}

// find looks for needles in all memory of another process, and returns where there
// are pieces of each. The race detector would make it ten times slower.
//
//go:norace
func find(pid int, needles []needle) (found [][]string, err error) {
	memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		return nil, err
	}
	defer memory.Close()
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return nil, err
	}
	var candidate [1 << 16]bool // fast filter on the first two bytes
	whose := make(map[uint64]int)
	for i, n := range needles {
		for _, piece := range n.pieces {
			candidate[uint16(piece)] = true
			whose[piece] = i
		}
	}
	found = make([][]string, len(needles))
	const chunk, overlap = 1 << 20, 7
	buffer := make([]byte, chunk)
	for lines := bufio.NewScanner(bytes.NewReader(maps)); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		var from, to uint64
		if _, err := fmt.Sscanf(fields[0], "%x-%x", &from, &to); err != nil {
			return nil, err
		}
		if fields[1][0] != 'r' || strings.HasPrefix(fields[len(fields)-1], "[v") {
			continue
		}
		for at := from; at < to; at += chunk - overlap {
			size, err := memory.ReadAt(buffer[:min(chunk, to-at)], int64(at))
			if size == 0 && err != nil {
				break // the region was unmapped meanwhile
			}
			for i := 0; i+8 <= size; i++ {
				if !candidate[uint16(buffer[i])|uint16(buffer[i+1])<<8] {
					continue
				}
				if j, ok := whose[binary.LittleEndian.Uint64(buffer[i:])]; ok {
					found[j] = append(found[j], fmt.Sprintf("%#x in %s", at+uint64(i), strings.Join(fields, " ")))
				}
			}
		}
	}
	return found, nil
}

// headerKey returns a node's packet header key for an epoch, which can be derived without the node's private
// keys. An expanded AES key begins with the key itself, so the search also finds key schedules. The key
// stands in for the traffic keys, which have the same lifetime.
func (c *cluster) headerKey(n *lab.Node, epoch keyring.Epoch) needle {
	c.Helper()
	text, err := os.ReadFile(filepath.Join(c.PathOf(n.Name), "node", "node.crt"))
	c.must(err)
	block, _ := pem.Decode(text)
	cert, err := x509.ParseCertificate(block.Bytes)
	c.must(err)
	cluster := c.operator.Trust.Cluster()
	info := append([]byte("secgossip/1 door"), cluster[:]...)
	info = binary.BigEndian.AppendUint64(info, epoch.Number)
	info = append(info, cert.PublicKey.(ed25519.PublicKey)...)
	key, err := epoch.Secret.Derive(nil, info, 32)
	c.must(err)
	return newNeedle(fmt.Sprintf("the door of %s in epoch %d", n.Name, epoch.Number), key)
}

// Threat L03: a scan of an agent's memory finds the current epoch secret exactly once, in its locked page,
// and finds no retired secret.
//
// With GOEXPERIMENT=runtimesecret, the garbage collector also erases the expanded AES keys of retired epochs.
// In the default build they remain until their memory is reused, as threats.md states.
func TestRetiredSecretIsNowhereInAnAgentsMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root may read the memory of an agent")
	}
	const rotations = 20
	c := newCluster(t, 1, 2)
	if _, err := find(c.nodes[0].NetworkPID(), nil); errors.Is(err, os.ErrPermission) {
		missing.SkipPrivilegedf(t, "this root may not read the memory of an agent: %v", err)
	}
	m := c.newEventSender(c.nodes[1])
	secrets, doors := c.currentKeys()
	for range rotations {
		_, err := m.fireEvent(t.Context())
		c.must(err)
		c.mustRotate(c.nodes[0])
		nextSecrets, nextDoors := c.currentKeys()
		secrets, doors = append(secrets, nextSecrets...), append(doors, nextDoors...)
	}
	live, retired := secrets[rotations:], secrets[:rotations]
	erased := erasesSecrets(t, c.Bin)
	if erased {
		retired = append(retired, doors[:len(doors)-len(c.nodes)]...)
	}
	t.Logf("the keys that AES expands are erased in this build: %t", erased)
	for _, n := range c.nodes {
		c.await(5*time.Second, func(context.Context) error {
			c.signalThreads(n.NetworkPID())
			found, err := find(n.NetworkPID(), retired)
			if err != nil {
				return lab.MarkFinal(err)
			}
			for i, places := range found {
				if len(places) > 0 {
					return fmt.Errorf("%s has %s: %q", n.Name, retired[i].description, places)
				}
			}
			return nil
		})
		found, err := find(n.NetworkPID(), live)
		c.must(err)
		for i, places := range found {
			if len(places) != len(live[i].pieces) {
				t.Errorf("%s: %s is there in %d pieces, want %d: %q", n.Name, live[i].description, len(places), len(live[i].pieces), places)
			}
		}
	}
}

// signalThreads sends Go's harmless preemption signal to each thread of a process. If an earlier signal interrupted the
// use of a secret, the saved registers stay until this signal, as threats.md states. Registers that still hold a
// secret are saved again, so the scan finds them.
func (c *cluster) signalThreads(pid int) {
	c.Helper()
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	c.must(err)
	for _, thread := range threads {
		id, err := strconv.Atoi(thread.Name())
		c.must(err)
		_ = syscall.Tgkill(pid, id, syscall.SIGURG) // the thread may have exited
	}
}

// currentKeys returns the secret of the primary epoch and the header keys of all nodes. It reads the secret
// from the keeper's keyring file.
func (c *cluster) currentKeys() (secrets, doors []needle) {
	c.Helper()
	folder := filepath.Join(c.PathOf(c.nodes[0].Name), "node")
	locker, err := keyring.OpenMachineLocker(filepath.Join(folder, "unlock.key"))
	c.must(err)
	defer locker.Destroy()
	file, err := keyring.OpenFile(filepath.Join(folder, "keyring.age"), locker)
	c.must(err)
	defer file.Keyring().Destroy()
	epoch := file.Keyring().Primary()
	var raw bytes.Buffer
	_, err = epoch.Secret.WriteTo(&raw)
	c.must(err)
	for _, n := range c.nodes {
		doors = append(doors, c.headerKey(n, epoch))
	}
	return []needle{newNeedle(fmt.Sprintf("the secret of epoch %d", epoch.Number), raw.Bytes())}, doors
}

// erasesSecrets reports whether a program was built with GOEXPERIMENT=runtimesecret.
func erasesSecrets(t *testing.T, bin string) bool {
	info, err := buildinfo.ReadFile(bin)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(info.GoVersion, "runtimesecret")
}
