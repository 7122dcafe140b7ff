//go:build linux

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// fault is a deliberate misconfiguration of a host, with the expected finding.
type fault struct {
	script  string // creates the fault; $H, $K and $O are the homes of web-2, a keeper and another cluster
	check   string // expected Check of the finding
	pattern string // regular expression for the text of the finding
	prefix  string // optional shell prefix for the doctor command
	fix     string // script that fixes the fault; if empty, the suggested commands are run
}

// faults lists faults of a host whose agent is not running.
var faults = map[string]fault{
	"nothing there":              {script: `rm -r $H`, check: doctor.Home, pattern: `is not set up: bundle.pem is missing`, fix: `cp -rp $S $H`},
	"copied into the old folder": {script: `mkdir up && mv $H up/ && mv up $H`, check: doctor.Home, pattern: `is not set up`},
	"no node":                    {script: `rm -r $H/node`, check: doctor.Home, pattern: `node/node.crt is missing`},
	"half a copy":                {script: `rm $H/node/node.cred $H/node/keyring.age`, check: doctor.Home, pattern: `node/node.cred is missing`},
	"a keyring cut short":        {script: `truncate -s 1000 $H/node/keyring.age`, check: doctor.Home, pattern: `keyring.age": damaged`},
	"an empty bundle":            {script: `: > $H/bundle.pem`, check: doctor.Home, pattern: `bundle.pem": damaged`},
	"another cluster's bundle":   {script: `cp $O/bundle.pem $H/`, check: doctor.Home, pattern: `not of this cluster`},
	"another node's credential":  {script: `cp $K/node/node.cred $H/node/`, check: doctor.Home, pattern: `credential of node "web-1" with a certificate`},
	"another node's key":         {script: `cp -p $K/node/unlock.key $H/node/`, check: doctor.Home, pattern: `does not open with the machine key`},
	"a key that others read":     {script: `chmod 644 $H/node/unlock.key`, check: doctor.Permissions, pattern: `unlock.key": unsafe file: mode 0644`},
	"a bundle that others write": {script: `chmod 666 $H/bundle.pem`, check: doctor.Permissions, pattern: `mode 0666 lets others change it`},
	"a home that others write":   {script: `chmod 777 $H`, check: doctor.Permissions, pattern: `mode 0777 lets others change it`},
	"state that others read":     {script: `mkdir -p $H/runner && chmod 755 $H/runner`, check: doctor.Permissions, pattern: `not a private folder`},
	"another user's home":        {script: `chown -R 65534 $H`, check: doctor.Permissions, pattern: `belongs to user nobody`, fix: `chown -R 0:0 $H`},
	"a certificate long over":    {script: `rm -r $H && cp -rp $OLD $H`, check: doctor.Certificate, pattern: `expired: ended 20`, fix: `rm -r $H && cp -rp $S $H`},
	"a certificate just over":    {script: `rm -r $H && cp -rp $OFF $H`, check: doctor.Certificate, pattern: `the certificate for web-2 expired at 20`, fix: `rm -r $H && cp -rp $S $H`},
	"a certificate to be renewed": {
		script: `rm -r $H && cp -rp $AGED $H`, check: doctor.Certificate, pattern: `the certificate for web-2 expires at 20`, fix: `rm -r $H && cp -rp $S $H`,
	},
	"a clock that is behind": {
		script: `rm -r $H && cp -rp $AHEAD $H`, check: doctor.Clock, pattern: `certificate of "web-1" not yet valid`, fix: `rm -r $H && cp -rp $S $H`,
	},
	"a passphrase not there":  {script: `echo "unlock-passphrase-file: $D/none" > $H/config.yaml`, check: doctor.Home, pattern: `unlock-passphrase-file: not set up`, fix: `: > $H/config.yaml`},
	"a key set twice":         {script: `printf 'bind: 0.0.0.0\nbind: 0.0.0.0\n' > $H/config.yaml`, check: doctor.Settings, pattern: `"bind" is already set at line 1`, fix: `: > $H/config.yaml`},
	"a key that is none":      {script: `echo 'bnid: 0.0.0.0' > $H/config.yaml`, check: doctor.Settings, pattern: `unknown key "bnid"`, fix: `: > $H/config.yaml`},
	"a value that is none":    {script: `echo 'rotate-every: 5' > $H/config.yaml`, check: doctor.Settings, pattern: `rotate-every: "5": expected a duration with a unit`, fix: `: > $H/config.yaml`},
	"settings others write":   {script: `echo > $H/config.yaml; chmod 666 $H/config.yaml`, check: doctor.Permissions, pattern: `config.yaml": unsafe file`},
	"no such program":         {script: `echo 'event-handler: [user:x=/no/such/program]' > $H/config.yaml`, check: doctor.Handlers, pattern: `"user:x=/no/such/program": open .*: no such file`, fix: `: > $H/config.yaml`},
	"a program not to be run": {script: `echo '#!/bin/sh' > $D/run; chmod 644 $D/run; echo "event-handler: [user:x=$D/run]" > $H/config.yaml`, check: doctor.Handlers, pattern: `is not executable`},
	"no folder to write to":   {script: `echo "handler-writable: [$D/out]" > $H/config.yaml; echo "event-handler: [user:x=/bin/true]" >> $H/config.yaml`, check: doctor.Handlers, pattern: `out" does not exist`},
	"an address of elsewhere": {script: `echo 'bind: 192.0.2.1' > $H/config.yaml`, check: doctor.Addresses, pattern: `bind: address 192.0.2.1 is not on this host now`, fix: `: > $H/config.yaml`},
	"a port that is taken":    {script: `echo "rpc-addr: $TAKEN" > $H/config.yaml`, check: doctor.Addresses, pattern: `is already in use`, fix: `: > $H/config.yaml`},
	"a port for root":         {script: `echo 'rpc-addr: 127.0.0.1:81' > $H/config.yaml`, check: doctor.Addresses, pattern: `127.0.0.1:81: permission denied`, fix: `: > $H/config.yaml`},
	"one port for two":        {script: `printf 'bind: 127.0.0.1:17946\nrpc-addr: 127.0.0.1:17946\n' > $H/config.yaml`, check: doctor.Addresses, pattern: `17946 is already in use`, fix: `: > $H/config.yaml`},
	// The two dots make the name invalid, so no DNS query leaves this host.
	"a name that is none": {script: `echo 'retry-join: [no..such.host]' > $H/config.yaml`, check: doctor.Names, pattern: `cannot resolve the join address no..such.host: `, fix: `: > $H/config.yaml`},
	"too few open files":  {script: `:`, check: doctor.Limits, pattern: `the limit of open files is 64`, prefix: `ulimit -n 64;`, fix: `:`},
	"too little locked memory": {
		script: `chown -R 65534:65534 $H`, check: doctor.Limits, pattern: `no more memory can be locked`,
		prefix: `ulimit -l 64; exec setpriv --reuid 65534 --regid 65534 --clear-groups`, fix: `chown -R 0:0 $H`,
	},
	"a full disk":      {script: `mount -t tmpfs -o size=400k,mode=755 none $H && cp -rp $S/. $H/ && head -c 1m /dev/zero > $H/state/filler || :`, check: doctor.Disk, pattern: `0 KiB of free disk space`, fix: `umount $H && cp -rp $S/. $H/`},
	"a read-only disk": {script: `mount --bind $H $H && mount -o remount,bind,ro $H`, check: doctor.Disk, pattern: `the agent needs to write to .*read-only file system`, fix: `umount $H`},
}

// inBackquotes matches the commands in a hint.
var inBackquotes = regexp.MustCompile("`([^`]+)`")

// Doctor reports each fault with a cause, and following its hint removes the finding.
func TestDoctorNamesEachFaultAndItsFix(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	if os.Geteuid() != 0 {
		t.Skip("makes files of other users, and mounts")
	}
	made := templates(t)
	// This home is from tomorrow, as it would appear to a host whose clock is behind.
	check(t, homedir.Home(filepath.Join(made, "ahead")).Init(t.Context(), homedir.InitRequest{
		Cluster: "demo", Node: "web-1", Passphrase: []byte(passphrase), WorkFactor: cheapWorkFactor,
	}, time.Now().Add(24*time.Hour)))
	for name, f := range faults {
		t.Run(name, func(t *testing.T) {
			// Doctor tries the default ports, which another test or a real agent may hold.
			enterOwnNetwork(t)
			taken, err := net.Listen("tcp", "127.0.0.1:0")
			check(t, err)
			defer taken.Close()
			dir := newPublicFolder(t)
			at := filepath.Join(dir, "home")
			env := append(os.Environ(), "D="+dir, "H="+at, "TAKEN="+taken.Addr().String())
			for key, name := range map[string]string{"S": "web-2", "K": "web-1", "O": "other", "OLD": "old", "OFF": "off-2", "AGED": "aged-2", "AHEAD": "ahead"} {
				env = append(env, key+"="+filepath.Join(made, name))
			}
			sh := func(script string) ([]byte, error) {
				cmd := exec.Command("sh", "-c", script)
				cmd.Dir, cmd.Env = dir, env
				return cmd.Output()
			}
			must := func(script string) {
				t.Helper()
				if _, err := sh(script); err != nil {
					var exit *exec.ExitError
					errors.As(err, &exit)
					t.Fatalf("%s: %v: %s", script, err, exit.Stderr)
				}
			}
			// find runs doctor and returns its findings, except for the stopped agent.
			find := func() (found []doctor.Finding) {
				out, err := sh(f.prefix + " secgossip --json --home $H doctor")
				var view struct{ Findings, Notes []doctor.Finding }
				if wrong := json.Unmarshal(out, &view); wrong != nil {
					t.Fatalf("%v, %v: %s", err, wrong, out)
				}
				for _, one := range view.Findings {
					if one.Cause == "" || one.NextStep == "" {
						t.Errorf("without a cause or a next step: %+v", one)
					}
				}
				return slices.DeleteFunc(view.Findings, func(one doctor.Finding) bool { return one.Check == doctor.Agent })
			}
			must("cp -rp $S $H && " + f.script)
			t.Cleanup(func() { _, _ = sh("umount $H") }) // in case the test fails before it unmounts
			found := find()
			i := slices.IndexFunc(found, func(one doctor.Finding) bool {
				return one.Check == f.check && regexp.MustCompile(f.pattern).MatchString(one.Description)
			})
			if i < 0 {
				t.Fatalf("got %+v, want one of %s with %s", found, f.check, f.pattern)
			}
			if f.fix != "" {
				f.prefix = ""
				must(f.fix)
			} else {
				runSuggestedCommands(t, dir, filepath.Join(made, "web-1"), must, found)
			}
			if left := find(); len(left) > 0 {
				t.Errorf("after %q: %+v", found[i].NextStep, left)
			}
		})
	}
}

// enterOwnNetwork moves the test's goroutine and its later child processes into a new network namespace.
func enterOwnNetwork(t *testing.T) {
	t.Helper()
	runtime.LockOSThread() // never unlocked, so that the thread and its namespace end with the test
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		missing.SkipPrivilegedf(t, "cannot create a network namespace: %v", err)
	}
	if output, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		missing.SkipPrivilegedf(t, "cannot start the loopback interface: %v: %s", err, output)
	}
}

// runKeeper runs an agent in a copy of a keeper's home until the test ends. It returns the prefix for
// commands to that agent.
func runKeeper(t *testing.T, dir, from string) string {
	t.Helper()
	at := filepath.Join(dir, "keeper")
	check(t, exec.Command("cp", "-rp", from, at).Run())
	command := fmt.Sprintf("secgossip --home %s --rpc-addr %s", at, freeAddress(t))
	agent := exec.Command("sh", "-c", fmt.Sprintf("exec %s agent --profile local --bind %s", command, freeAddress(t)))
	check(t, agent.Start())
	t.Cleanup(func() {
		_ = agent.Process.Signal(os.Interrupt)
		_ = agent.Wait()
	})
	return command
}

// runSuggestedCommands runs the commands in the hints of the findings, as an operator would.
func runSuggestedCommands(t *testing.T, dir, keeper string, must func(script string), found []doctor.Finding) {
	done := make(map[string]bool)
	for _, f := range found {
		for _, command := range inBackquotes.FindAllStringSubmatch(f.NextStep, -1) {
			step := strings.ReplaceAll(command[1], "NAME", "web-2")
			if done[step] {
				continue
			}
			done[step] = true
			switch {
			case strings.HasPrefix(step, "secgossip invite "): // the hint runs this command on a keeper
				order := runKeeper(t, dir, keeper) + strings.TrimPrefix(step, "secgossip")
				must("for try in $(seq 50); do " + order + " >$D/line && exit; sleep 0.1; done; exit 1")
			case strings.Contains(step, " enroll"): // enroll reads the invitation from stdin
				must("{ " + step + "; } < $D/line")
			default:
				must(step)
			}
		}
	}
	if len(done) == 0 {
		t.Errorf("no command in %+v", found)
	}
}
