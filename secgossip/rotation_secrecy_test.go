package secgossip

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/memnet"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
)

// copyEpochSecret returns a copy of the secret of one of a host's epochs.
func copyEpochSecret(h *host, number uint64) *keyring.Secret {
	h.c.t.Helper()
	epoch, held := h.file.Keyring().Get(number)
	if !held {
		h.c.t.Fatalf("%s does not hold epoch %d", h.name, number)
	}
	var raw bytes.Buffer
	if _, err := epoch.Secret.WriteTo(&raw); err != nil {
		h.c.t.Fatal(err)
	}
	return must(keyring.SecretFrom(raw.Bytes()))(h.c.t)
}

// countDecryptable returns how many recorded datagrams an attacker can decrypt with secret as the secret of
// an epoch. The attacker has all other keys of all hosts. No host may have restarted since the recording.
func (c *cluster) countDecryptable(recording []memnet.Datagram, number uint64, secret *keyring.Secret) (count int) {
	c.t.Helper()
	cluster := c.root.Trust().Cluster()
	for _, to := range c.hosts {
		for _, from := range c.hosts {
			if from == to {
				continue
			}
			self := seal.Party{Key: to.signingKey(), Boot: to.node.localRecord.Boot()}
			peer := seal.Party{Key: from.signingKey(), Boot: from.node.localRecord.Boot()}
			shared := must(to.identity.Agreement.Agree(from.node.roster.Get(from.identity.Name).Credential.AgreementKey))(c.t)
			inbox := seal.NewInbox[string](cluster, self)
			if err := inbox.AddEpoch(number, secret); err != nil {
				c.t.Fatal(err)
			}
			if err := inbox.AddPeer(must(seal.NewReceiver(shared, secret, cluster, number, self, peer))(c.t), from.name); err != nil {
				c.t.Fatal(err)
			}
			for _, d := range recording {
				if d.From == from.addr && d.To == to.addr {
					if _, drop := inbox.Open(d.Data, nil); drop == seal.Accepted {
						count++
					}
				}
			}
		}
	}
	return count
}

// Threat K04: an attacker has the secret of an epoch, all host keys and a recording of the rotation. The
// attacker still cannot decrypt the next epoch.
func TestOldEpochOpensNothingOfTheNext(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		tape := new(tape)
		c.net.Tap(tape.record)
		a, _, _ := c.startThree()
		one := copyEpochSecret(a, 1)
		c.rotate(a)
		time.Sleep(10 * time.Second)
		two := copyEpochSecret(a, 2)
		recording := tape.stop()

		before, after := c.countDecryptable(recording, 1, one), c.countDecryptable(recording, 2, two)
		if before == 0 || after == 0 {
			t.Fatalf("with their own secrets %d datagrams of epoch 1 and %d of epoch 2 open: the test setup is wrong", before, after)
		}
		if got := c.countDecryptable(recording, 2, one); got != 0 {
			t.Errorf("of %d datagrams of epoch 2, %d open with the secret of epoch 1", after, got)
		}
		if got := c.countDecryptable(recording, 1, two); got != 0 {
			t.Errorf("of %d datagrams of epoch 1, %d open with the secret of epoch 2", before, got)
		}
	})
}

// Threat K05: after two rotations, no key in any host's memory or on its disk can decrypt recorded traffic.
func TestTrafficOlderThanTwoEpochsOpensWithNothingThatIsLeft(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		tape := new(tape)
		c.net.Tap(tape.record)
		a, _, _ := c.startThree()
		one := copyEpochSecret(a, 1)
		c.rotate(a)
		c.rotate(a)
		c.settle()
		recording := tape.stop()

		if got := c.countDecryptable(recording, 1, one); got == 0 {
			t.Fatal("the secret of epoch 1 opens nothing of it: the test setup is wrong")
		}
		for _, h := range c.hosts {
			onDisk := must(keyring.OpenFile(h.keyring, h.locker))(t)
			defer onDisk.Keyring().Destroy()
			before := must(keyring.OpenFile(h.keyring+".prev", h.locker))(t)
			defer before.Keyring().Destroy()
			for _, ring := range []*keyring.Keyring{h.file.Keyring(), onDisk.Keyring(), before.Keyring()} {
				for _, info := range ring.List() {
					epoch, _ := ring.Get(info.Number)
					if got := c.countDecryptable(recording, 1, epoch.Secret); got != 0 {
						t.Errorf("%d datagrams of epoch 1 open with epoch %d of %s", got, info.Number, h.name)
					}
				}
			}
			if got := h.epochs(); got != "3*" {
				t.Errorf("%s holds %q, want %q", h.name, got, "3*")
			}
		}
	})
}

// keepEpochsInMemory makes a host keep its epochs only in memory from its next start. It returns a log for
// the host.
func (h *host) keepEpochsInMemory() *logBuffer {
	log := new(logBuffer)
	h.settings = func(c *Config) {
		c.Logger = slog.New(slog.NewTextHandler(log, nil))
		if err := c.Keyring.MemoryOnly(); err != nil {
			h.c.t.Fatal(err)
		}
	}
	return log
}

// secretsOf returns the secrets of the epochs that the hosts currently have.
func secretsOf(t *testing.T, hosts ...*host) (all [][]byte) {
	t.Helper()
	for _, h := range hosts {
		for _, info := range h.file.Keyring().List() {
			epoch, _ := h.file.Keyring().Get(info.Number)
			var out bytes.Buffer
			must(epoch.Secret.WriteTo(&out))(t)
			all = append(all, out.Bytes())
		}
	}
	return all
}

// wantNoEpochOnDisk checks that no file of the host contains one of the secrets, either as it is or after
// decryption.
func (h *host) wantNoEpochOnDisk(secrets [][]byte) {
	t := h.c.t
	t.Helper()
	opened := 0
	err := filepath.WalkDir(filepath.Dir(h.keyring), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if plaintext, err := h.locker.Open(bytes.NewReader(content)); err == nil {
			content = append(content, plaintext.Bytes()...)
			plaintext.Destroy()
			opened++
		}
		for i, secret := range secrets {
			if bytes.Contains(content, secret) {
				t.Errorf("%s holds secret %d of %d", entry.Name(), i+1, len(secrets))
			}
		}
		return nil
	})
	if err != nil || opened != 2 || len(secrets) == 0 {
		t.Errorf("looked into %d sealed files, for %d secrets (%v): want two files", opened, len(secrets), err)
	}
}

// startMixedStorage starts a keeper that saves its epochs, and two nodes that keep their epochs in memory.
func (c *cluster) startMixedStorage() (a, b, d *host) {
	c.t.Helper()
	a, b, d = c.host("a"), c.host("b"), c.host("d")
	a.start()
	b.keepEpochsInMemory()
	d.keepEpochsInMemory()
	b.start().join(a)
	d.start().join(a)
	c.settle()
	return a, b, d
}

// At its first start, the node uses the epochs in its keyring file and removes them from the disk.
func TestNodeInMemoryLeavesNoEpochOnDisk(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startMixedStorage()
		c.wantConverged(a, b, d)
		secrets := secretsOf(t, b)
		b.wantNoEpochOnDisk(secrets)
		for range 3 {
			if _, err := a.node.Install(t.Context(), ignoreProgress); err != nil {
				t.Fatal(err)
			}
			secrets = append(secrets, secretsOf(t, b)...)
			c.rotate(a)
			secrets = append(secrets, secretsOf(t, b)...)
			b.wantNoEpochOnDisk(secrets)
		}
		if got := b.epochs(); got != "4*" {
			t.Errorf("b holds %q, want %q", got, "4*")
		}
		if got := b.node.Info()["keys"]["kept"]; got != "in memory" {
			t.Errorf("its epochs are kept %s, as b reports", got)
		}
		c.wantConverged(a, b, d)
	})
}

// The node starts without an epoch, and must rejoin by itself within five seconds.
func TestNodeInMemoryFetchesItsEpochAtBoot(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startMixedStorage()
		time.Sleep(time.Minute) // until b has saved the records of the other nodes
		b.crash()
		c.rotate(a)
		time.Sleep(time.Minute)
		log := b.keepEpochsInMemory()
		b.start()
		// b may already have fetched the epoch, so check in the log that it started without one.
		if log.count("no gossip key yet; waiting to fetch it") != 1 {
			t.Fatalf("b did not log that it waits, once:\n%s", log.buffer.String())
		}
		time.Sleep(5 * time.Second)
		if got := b.epochs(); got != "2*" {
			t.Errorf("after five seconds b holds %q, want %q", got, "2*")
		}
		c.wantConverged(a, b, d)
		// A member may still suspect b because of the crash.
		if n := len(lines(log, "level=ERROR")) + len(lines(log, "level=WARN")); n > log.count("Refuting a suspect") {
			t.Errorf("b complained about what is normal:\n%s", log.buffer.String())
		}
	})
}

// The whole cluster was down. The nodes without saved epochs find each other by stream, and send no datagram.
// The keeper supplies the epoch when it returns.
func TestClusterInMemoryComesBackWithItsKeeper(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startMixedStorage()
		time.Sleep(time.Minute)
		for _, h := range []*host{a, b, d} {
			h.crash()
		}
		time.Sleep(time.Hour)
		var mu sync.Mutex
		sent := make(map[netip.Addr]int)
		c.net.Tap(func(g memnet.Datagram) {
			mu.Lock()
			defer mu.Unlock()
			sent[g.From.Addr()]++
		})
		b.start()
		d.start()
		time.Sleep(5 * time.Minute)
		for _, h := range []*host{b, d} {
			mu.Lock()
			if n := sent[h.addr.Addr()]; n > 0 {
				t.Errorf("%s sent %d datagrams without an epoch", h.name, n)
			}
			mu.Unlock()
			if info := h.node.Info()["keys"]; info["primary"] != "0" || info["age"] != "no epoch yet" {
				t.Errorf("%s reports the epochs %v", h.name, info)
			}
		}
		if got, want := b.statuses(), "a failed, b alive, d alive"; !strings.Contains(got, "d alive") {
			t.Errorf("b sees %q, want %q: they meet by stream", got, want)
		}
		a.start()
		time.Sleep(time.Minute)
		if a.epochs() == "" {
			t.Error("the keeper has no epoch")
		}
		c.wantConverged(a, b, d)
	})
}

// After the memory-only setting is removed, the next change writes the epochs to disk again.
func TestEpochsAreSavedAgainWithoutMemoryOnly(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startMixedStorage()
		b.stop()
		b.settings = nil
		b.start().join(a)
		c.settle()
		c.rotate(a)
		for _, h := range []*host{a, b, d} {
			h.crash()
		}
		b.start() // no member is running that could supply the epoch
		if got := b.epochs(); got != "2*" {
			t.Errorf("b starts with %q, want %q from its disk", got, "2*")
		}
	})
}

// A keeper that has lost its epochs must not create a second first epoch. It waits for a member instead.
func TestKeeperWithoutAnEpochBeginsNone(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b", pki.RoleKeeper)
		knock := must(keyring.OpenFile(b.keyring, b.locker))(t)
		if err := knock.MemoryOnly(); err != nil {
			t.Fatal(err)
		}
		knock.Keyring().Destroy()
		log := new(logBuffer)
		b.settings = func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) }
		a.start()
		b.start()
		time.Sleep(2 * DefaultRotateEvery)
		if complaints := append(lines(log, "level=ERROR"), lines(log, "level=WARN")...); len(complaints) > 0 {
			t.Errorf("b complains while it waits:\n%s", strings.Join(complaints, ""))
		}
		if got := b.epochs(); got != "" {
			t.Errorf("b made %q by itself", got)
		}
		for name, step := range map[string]func() error{
			"rotate":  func() error { _, err := b.node.Rotate(t.Context(), ignoreProgress); return err },
			"install": func() error { _, err := b.node.Install(t.Context(), ignoreProgress); return err },
			"use":     func() error { _, err := b.node.Use(t.Context(), 0, ignoreProgress); return err },
			"dry run": func() error { _, err := b.node.Rehearse(t.Context()); return err },
		} {
			if err := step(); !errors.Is(err, ErrNoEpoch) || !strings.Contains(err.Error(), "as soon as it reaches another host") {
				t.Errorf("%s: got %v, want %v", name, err, ErrNoEpoch)
			}
		}
		b.join(a)
		c.settle()
		c.wantConverged(a, b)
		c.rotate(b)
		c.wantConverged(a, b)
	})
}
