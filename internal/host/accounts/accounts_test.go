package accounts

import (
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

// fakeDirectory returns a directory whose getent is a shell script.
func fakeDirectory(t *testing.T, script string) getentProgram {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("needs a shell")
	}
	path := filepath.Join(t.TempDir(), "getent")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script), 0o755); err != nil {
		t.Fatal(err)
	}
	return getentProgram{path, 10 * time.Second}
}

const ldap = `case "$1 $2" in
"passwd ldap-deploy" | "passwd 54321") echo "ldap-deploy:*:54321:54322:Deploy:/srv/deploy:/bin/sh" ;;
"group ldap-admins" | "group 54323") echo "ldap-admins:*:54323:a,b" ;;
"passwd broken") echo "broken:*:x:y:::" ;;
*) exit 2 ;;
esac
`

func TestUsersAndGroupsOfADirectoryAreFound(t *testing.T) {
	d := fakeDirectory(t, ldap)
	for _, name := range []string{"ldap-deploy", "54321"} {
		if got, err := d.lookUpUser(name); err != nil || got.Uid != "54321" || got.Gid != "54322" || got.HomeDir != "/srv/deploy" {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
	for _, name := range []string{"ldap-admins", "54323"} {
		if got, err := d.lookUpGroup(name); err != nil || got.Gid != "54323" {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
	if got, err := d.lookUpUser("root"); err != nil || got.Uid != "0" {
		t.Errorf("of the files: got %+v, %v", got, err)
	}
}

func TestMissingUsersAndGroupsAreUnknown(t *testing.T) {
	for what, d := range map[string]getentProgram{"a directory": fakeDirectory(t, ldap), "no getent": {filepath.Join(t.TempDir(), "none"), time.Second}} {
		for _, name := range []string{"no-such", "-s", "", "65123", "a:b"} {
			if got, err := d.lookUpUser(name); !IsUnknown(err) {
				t.Errorf("%s: user %q: got %+v, %v", what, name, got, err)
			}
			if got, err := d.lookUpGroup(name); !IsUnknown(err) {
				t.Errorf("%s: group %q: got %+v, %v", what, name, got, err)
			}
		}
	}
}

// An agent must start even if a directory server is down, and the error must name the lookup that timed out.
func TestDirectoryThatDoesNotAnswerIsNamed(t *testing.T) {
	d := fakeDirectory(t, "exec sleep 1000")
	d.timeout = 50 * time.Millisecond
	for _, ask := range []func() error{
		func() error { _, err := d.lookUpUser("ldap-deploy"); return err },
		func() error { _, err := d.lookUpGroup("ldap-admins"); return err },
	} {
		if err := ask(); !IsUnknown(err) || !strings.Contains(err.Error(), "do not answer") {
			t.Errorf("got %v", err)
		}
	}
	if _, err := fakeDirectory(t, ldap).lookUpUser("broken"); err == nil || !strings.Contains(err.Error(), "not a valid entry") {
		t.Errorf("got %v", err)
	}
}

func TestGroupsOfADirectoryUserAreFound(t *testing.T) {
	d := fakeDirectory(t, `[ "$1 $2" = "initgroups ldap-deploy" ] && echo "ldap-deploy           54324 54323"`)
	got, err := d.groupIDs(&user.User{Username: "ldap-deploy", Uid: "54321", Gid: "54322"})
	if want := []int{54322, 54323, 54324}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v (%v), want %v", got, err, want)
	}
}

// Threat L14.
func TestNumericUserNeverWrapsAround(t *testing.T) {
	for _, name := range []string{"4294967296", "+4294967296", " -4294967296"} {
		if found, err := User(name); !IsUnknown(err) {
			t.Errorf("%q: got %v and %v, want an unknown user", name, found, err)
		}
	}
}
