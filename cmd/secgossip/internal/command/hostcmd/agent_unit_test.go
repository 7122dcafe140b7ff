package hostcmd

import "testing"

func TestPathsThatTheUnitMakesReadOnlyAreFound(t *testing.T) {
	for _, row := range []struct {
		unit, path string
		want       bool
	}{
		{"ReadWritePaths=\nProtectSystem=yes\n", "/usr/share/site", true},
		{"ReadWritePaths=\nProtectSystem=yes\n", "/usr2/site", false},
		{"ReadWritePaths=/srv -/usr/share/site/\nProtectSystem=yes\n", "/usr/share/site", false},
		{"ReadWritePaths=/usr/share/site/images\nProtectSystem=yes\n", "/usr/share/site", true},
		{"ReadWritePaths=\nProtectSystem=strict\n", "/srv/site", true},
		{"ReadWritePaths=\nProtectSystem=no\n", "/usr/share/site", false},
		{"", "/usr/share/site", false},
	} {
		if got := isReadOnlyInUnit(row.unit, row.path); got != row.want {
			t.Errorf("%s in %q: got %t, want %t", row.path, row.unit, got, row.want)
		}
	}
}
