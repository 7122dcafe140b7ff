package via

import (
	"context"
	"fmt"
	"strings"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/prompt"
)

// inspectCommand prints the greeting, and then two exit codes and the ID of the machine in one line. It needs no sudo.
// With --root, systemctl needs no D-Bus. Clones of an image share /etc/machine-id, and containers share the boot ID.
const inspectCommand = `sh -c 'echo ` + greeting + `; test -d /run/systemd/system; s=$?; ` +
	`systemctl --root=/ list-unit-files secgossip.service >/dev/null 2>&1; ` +
	`echo "$s $? $(cat /proc/sys/kernel/random/boot_id) $(readlink /proc/self/ns/net) $(uname -n)"'`

// Machine holds the unverified facts about a host that may lack secgossip.
type Machine struct {
	HasSystemd bool
	HasService bool   // the unit of secgossip is installed
	ID         string // equal for two logins to one machine
}

// Inspect logs in to a host, and changes nothing there.
func Inspect(ctx context.Context, login Login, prompter *prompt.Prompter) (Machine, error) {
	host, err := logIn(ctx, login, inspectCommand, login.timeLimit(), prompter)
	if err != nil {
		return Machine{}, err
	}
	defer host.Close()
	line, err := Shell{host}.ReadLine()
	if err != nil {
		return Machine{}, err
	}
	facts := strings.SplitN(fmt.Sprintf("%.500s", line), " ", 3)
	if len(facts) < 3 {
		return Machine{}, fmt.Errorf("cannot inspect %s: unexpected answer %.80q", login.Destination, line)
	}
	return Machine{HasSystemd: facts[0] == "0", HasService: facts[1] == "0", ID: facts[2]}, nil
}
