package crashes

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// job is the name of a handler or an action, and of the event that starts it.
type job string

const (
	handlerJob job = "script"
	folderJob  job = "purge" // a script in the folder handlers
	plainJob   job = "plain" // an action without an argument
	choiceJob  job = "choice"
	addressJob job = "address"
	versionJob job = "version"
	valueJob   job = "deploy" // an action that follows a value, and also runs for events
)

func listJobs() []job {
	return []job{handlerJob, folderJob, plainJob, choiceJob, addressJob, versionJob, valueJob}
}

// hasSeparateArguments reports whether each argument is a separate job, which no later event replaces.
func (j job) hasSeparateArguments() bool { return j == choiceJob || j == addressJob }

func (j job) takesVersion() bool { return j == versionJob || j == valueJob }

// choiceCount exceeds the number of events that a seed fires for choiceJob.
const choiceCount = 64

// formatArgument returns a different valid argument for each number, except for plainJob.
func (j job) formatArgument(number int) string {
	switch j {
	case plainJob:
		return ""
	case addressJob:
		return fmt.Sprint("192.0.2.", number)
	}
	return fmt.Sprint("v", number)
}

// jobScript is the program of all jobs. It appends to the host's ledger, and waits while its hold file exists.
const jobScript = `#!/bin/sh
ledger=%s job=$1 argument=${2-$(cat)}
echo "start,$job,$argument" >> $ledger
echo "first:$argument"
sleep 0.05
while [ -e %s/$job$argument ]; do sleep 0.05; done
echo "last:$argument"
echo "end,$job,$argument" >> $ledger
`

const jobSettings = `profile: local
handlers:
- {on: 'user:script', run: PROGRAM script, timeout: TIMEOUT, writable: [LEDGER, HOLDS]}
- {name: purge, timeout: TIMEOUT, writable: [LEDGER, HOLDS]}
actions:
  plain: {on: 'user:plain', run: 'PROGRAM plain ""', user: USER, timeout: TIMEOUT}
  choice: {on: 'user:choice', run: 'PROGRAM choice "$1"', user: USER, timeout: TIMEOUT, argument: [CHOICES]}
  address: {on: 'user:address', run: 'PROGRAM address "$1"', user: USER, timeout: TIMEOUT, argument: address}
  version: {on: 'user:version', run: 'PROGRAM version "$1"', user: USER, timeout: TIMEOUT, argument: version}
  deploy:
    on: [set:deploy, user:deploy]
    run: PROGRAM deploy "$1"
    user: USER
    timeout: TIMEOUT
    argument: version
    cancel: yes
`

// writeAllJobs gives a host each kind of job.
func writeAllJobs(c *cluster, host string) {
	c.must(os.Mkdir(c.holdFolder(host), 0o700))
	c.must(os.Chown(c.holdFolder(host), c.Handlers.UID, c.Handlers.GID))
	c.must(c.WriteProgram(host+".sh", fmt.Sprintf(jobScript, c.Output(host), c.holdFolder(host))))
	folder := homedir.Home(c.PathOf(host)).Handlers()
	c.must(os.MkdirAll(folder, 0o700))
	script := fmt.Sprintf("#!/bin/sh\nexec %s %s\n", c.Program(host+".sh"), folderJob)
	path := filepath.Join(folder, string(folderJob))
	c.must(os.WriteFile(path, []byte(script), 0o755))
	c.must(os.Chmod(path, 0o755)) // overrides the umask
	c.writeJobSettings(host, time.Hour)
}

// writeJobSettings writes the settings of a host. With a new timeout, a reload replaces each job.
func (c *cluster) writeJobSettings(host string, timeout time.Duration) {
	account, err := user.LookupId(strconv.Itoa(c.Handlers.UID)) // never root, which cannot take a version
	c.must(err)
	var choices []string
	for i := range choiceCount {
		choices = append(choices, choiceJob.formatArgument(i+1))
	}
	settings := strings.NewReplacer(
		"PROGRAM", c.Program(host+".sh"), "LEDGER", c.Output(host), "HOLDS", c.holdFolder(host),
		"USER", account.Username, "TIMEOUT", timeout.String(), "CHOICES", strings.Join(choices, ", "),
	).Replace(jobSettings)
	c.must(os.WriteFile(homedir.Home(c.PathOf(host)).Config(), []byte(settings), 0o600))
}

// holdFolder returns the folder with a host's hold files, which are named after a job and its argument.
func (c *cluster) holdFolder(host string) string { return c.Output(host) + ".holds" }
