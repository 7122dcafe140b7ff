package systemd

import (
	"strings"
	"testing"
)

// viewScript prints the host's name, and whether a device exists.
const viewScript = `#!/bin/sh
echo "$(uname -n) $(test -c /dev/ttyUSB0 && echo device)"
`

func TestUnitHidesNothingFromHandlers(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	m := newUnitTest(t)
	m.Write("usr/local/lib/view", viewScript, 0o755)
	m.write("etc/secgossip/config.yaml", settings+"handlers:\n- {on: query:view, run: /usr/local/lib/view}\n")
	m.Boot()
	m.wantStatus("member of 'demo', 3 alive, 2 handlers")
	m.MustRun("sh", "-c", "hostname renamed && mknod /dev/ttyUSB0 c 1 3")

	const want = "web-2 | renamed device"
	got := m.MustRun("secgossip", "--home", "/var/lib/web-1", "query", "--timeout", "30s", "--node", "web-2", "view")
	if !strings.Contains(got, want) {
		t.Errorf("the query prints %q, want %q in it", got, want)
	}
}
