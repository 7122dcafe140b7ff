package secgossip

import (
	"os"
	"testing"
	"time"
)

// rejoinDeadline is how soon a host is a member again that nobody helps.
const rejoinDeadline = 5 * time.Second

// wantRejoined checks that all are one cluster again in time.
func (c *cluster) wantRejoined(hosts ...*host) {
	c.t.Helper()
	time.Sleep(rejoinDeadline)
	c.wantConverged(hosts...)
}

// The best known complaint about rotated keys: who was away is locked out.
func TestHostThatWasAwayForTenRotationsComesBack(t *testing.T) {
	long(t)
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

// Its disk is as it was ten rotations ago: keyring, known nodes and all.
func TestHostThatIsRestoredFromAnOldImageComesBack(t *testing.T) {
	long(t)
	for _, running := range []bool{false, true} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b, d := c.startThree()
			time.Sleep(5 * time.Second)
			image := t.TempDir()
			if !running { // then the last it wrote is in it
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

// It was cut off while the others rotated: nothing of it was restarted.
func TestHostThatWasCutOffForTenRotationsComesBack(t *testing.T) {
	long(t)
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
