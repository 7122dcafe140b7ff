package secgossip

import (
	"os"
	"testing"
	"time"
)

// rejoinDeadline is the time within which a host must rejoin without an operator's help.
const rejoinDeadline = 5 * time.Second

// wantRejoined waits for rejoinDeadline, and checks that the hosts form one cluster.
func (c *cluster) wantRejoined(hosts ...*host) {
	c.t.Helper()
	time.Sleep(rejoinDeadline)
	c.wantConverged(hosts...)
}

// Key rotation must not lock out a host that was down, which is a common problem of encrypted gossip.
func TestHostThatWasAwayForTenRotationsComesBack(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		d.crash()
		time.Sleep(time.Minute)
		for range 10 {
			c.rotate(a)
			time.Sleep(6 * time.Minute)
		}
		d.start()
		c.wantRejoined(a, b, d)
	})
}

// The host's keyring and all its state files are ten rotations old.
func TestHostThatIsRestoredFromAnOldImageComesBack(t *testing.T) {
	skipIfShort(t)
	for _, running := range []bool{false, true} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b, d := c.startThree()
			time.Sleep(5 * time.Second)
			image := t.TempDir()
			if !running { // the image then includes the state written at shutdown
				d.stop()
			}
			copyFolder(t, d.state, image)
			if !running {
				d.start()
			}
			for range 10 {
				time.Sleep(time.Minute)
				c.rotate(a)
			}
			d.crash()
			if err := os.RemoveAll(d.state); err != nil {
				t.Fatal(err)
			}
			copyFolder(t, image, d.state)
			d.start()
			c.wantRejoined(a, b, d)
		})
	}
}

// The host keeps running while a partition separates it from the rotating members.
func TestHostThatWasCutOffForTenRotationsComesBack(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		for _, other := range []*host{a, b} {
			c.net.Block(d.addr.Addr(), other.addr.Addr())
			c.net.Block(other.addr.Addr(), d.addr.Addr())
		}
		time.Sleep(time.Minute)
		for range 10 {
			c.rotate(a)
		}
		for _, other := range []*host{a, b} {
			c.net.Unblock(d.addr.Addr(), other.addr.Addr())
			c.net.Unblock(other.addr.Addr(), d.addr.Addr())
		}
		c.wantRejoined(a, b, d)
	})
}

// copyFolder copies the files of a folder into another, with their modes.
func copyFolder(t *testing.T, from, to string) {
	t.Helper()
	if err := os.MkdirAll(to, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, entry := range must(os.ReadDir(from))(t) {
		info := must(entry.Info())(t)
		content := must(os.ReadFile(from + "/" + entry.Name()))(t)
		if err := os.WriteFile(to+"/"+entry.Name(), content, info.Mode()); err != nil {
			t.Fatal(err)
		}
	}
}
