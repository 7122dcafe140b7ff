package doctor

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
)

// remedy holds the cause and the fix for one kind of error.
type remedy struct {
	target error  // error to match with errors.Is; nil matches all errors
	check  string // category; if empty, that of the failed check
	cause  string
	hint   func(h *host) string // returns the hint; if nil, the error's own hint is used
}

// remedies apply to the errors of all checks. The first match wins.
var remedies = []remedy{
	{keyring.ErrLockedMemory, Limits, "keys are stored in locked memory, and this user's limit for it is too low", nil},
	{syscall.EROFS, Disk, "the file system is read-only: because of a container's mount, or after a disk error", nil},
	{syscall.ENOSPC, Disk, "the disk is full", nil},
	{pki.ErrNotYetValid, Clock, "the clock of this host is behind", setClockHint},
	{pki.ErrExpired, Certificate, "this host was off, or reached no keeper, for more than 30 days after the expiry", (*host).newIdentityHint},
	{pki.ErrRevoked, Certificate, "a keeper revoked the identity of this host", nil},
	{pki.ErrForeign, Home, mixedHomesCause, (*host).mixedHomeHint},
	{pki.ErrUnknownSigner, Home, mixedHomesCause, (*host).mixedHomeHint},
	{pki.ErrMismatch, Home, mixedHomesCause, (*host).mixedHomeHint},
	{keyring.ErrPermissions, Permissions, "the file was copied or changed by hand: keys must be for the agent's user alone, and nobody else may change whom it trusts", nil},
	{keyring.ErrNewer, Home, "a later version of secgossip wrote the file", nil},
	{keyring.ErrWrongKey, Home, mixedHomesCause + ", or its keys are encrypted with something else", (*host).newHomeHint},
	{keyring.ErrDamaged, Home, "a copy was interrupted, or a disk error damaged the file", (*host).newHomeHint},
	{homedir.ErrMissing, Home, "this host was not set up, or not all of its files were copied", (*host).missingHomeHint},
}

const mixedHomesCause = "this home mixes files from several homes"

// remediesByCheck apply to errors that match no entry of remedies. The key is the check that failed.
var remediesByCheck = map[string][]remedy{
	Addresses: {
		{syscall.EADDRINUSE, "", "another program listens there", nil},
		{syscall.EADDRNOTAVAIL, "", "its network is not up yet, the address is mistyped, or the settings belong to another host", (*host).bindAddressHint},
		{fs.ErrPermission, "", "ports below 1024 need root privileges, and the agent drops them before it listens", nil},
	},
	Home:     {{fs.ErrPermission, Permissions, "the files belong to another user", nil}},
	Settings: {{nil, "", "the settings contain a mistake", (*host).editSettingsHint}},
	Limits:   {{nil, "", "the service manager or the shell sets a limit that is too low", nil}},
	Handlers: {
		{fs.ErrNotExist, "", "the program does not exist at this path", (*host).editSettingsHint},
		{nil, "", "the settings require something that this host lacks or does not allow", (*host).editSettingsHint},
	},
}

// explainFinding converts the error of a check to a Finding.
func (h *host) explainFinding(check string, err error) Finding {
	what, command := splitProblemAndFix(err.Error())
	f := Finding{Check: check, Description: what}
	for _, r := range slices.Concat(remedies, remediesByCheck[check], []remedy{{cause: "see the log of the agent"}}) {
		if r.target != nil && !errors.Is(err, r.target) {
			continue
		}
		f.Check, f.Cause = cmp.Or(r.check, check), r.cause
		if r.hint != nil {
			f.NextStep = r.hint(h)
		}
		break
	}
	if file := h.settings.FindFileOfError(err.Error()); file != "" {
		f.NextStep = strings.ReplaceAll(f.NextStep, h.homeDir.Config(), file)
	} else if folder := h.homeDir.Handlers(); check == Handlers && strings.Contains(what, folder+"/") {
		// No settings file names a program in the folder of handlers.
		f.NextStep = strings.ReplaceAll(f.NextStep, h.homeDir.Config(), folder)
	}
	// Prefer a command in the error itself, because it refers to the affected file.
	if f.NextStep == "" || command != "" {
		own := slices.DeleteFunc([]string{command, problem.LabeledHintOf(err)}, func(text string) bool { return text == "" })
		f.NextStep = h.fillNodeName(strings.Join(own, "; "))
	}
	if rest, holder, found := strings.Cut(f.NextStep, "; it is taken by "); found {
		_, pid, _ := strings.Cut(holder, ", process ")
		_, instead, _ := strings.Cut(rest, "stop it, or ")
		f.Cause, f.NextStep = holder+", listens there", fmt.Sprintf("`kill %s` ends it. Or %s", pid, instead)
	}
	return f
}

// splitProblemAndFix splits an error text into the problem and the suggested fix at its end.
func splitProblemAndFix(text string) (what, next string) {
	for sign, step := range map[string]string{
		"; run: ": "`%s`", "; set ": "set %s", "; run this as that user, or: ": "run this as that user, or `%s`", "; fix: ": "%s",
	} {
		what, command, found := strings.Cut(text, sign)
		if !found {
			continue
		}
		if word, _, _ := strings.Cut(command, " "); slices.Contains([]string{"chmod", "chown", "install", "secgossip"}, word) {
			step = "`%s`"
		}
		if before, run, found := strings.Cut(command, ", or run: "); found {
			command = before + ", or run `" + run + "`"
		}
		return what, fmt.Sprintf(step, command)
	}
	return text, ""
}

// fillNodeName replaces the placeholders in a hint with the name of this host's node.
func (h *host) fillNodeName(next string) string {
	if h.node == "" {
		return next
	}
	return strings.NewReplacer("secgossip invite NAME", "secgossip invite "+h.node, "--out DIR", "--out "+h.node, "DIR/node", h.node+"/node").Replace(next)
}

func setClockHint(*host) string {
	return "`timedatectl set-ntp true` synchronizes the clock. The agent waits until the clock is correct"
}

// newIdentityHint explains how to get a new identity for this host. A keeper needs the root key, and replaces
// only its node folder.
func (h *host) newIdentityHint() string {
	next := h.enrollAgainHint()
	if h.isKeeper {
		next = fmt.Sprintf("on the host with the root key, run `root: %s`, "+
			"and copy %s/node to this host as %s/node.new. "+
			"Here, run `cd %[3]s && test -d node.new && mv -T node node.old && mv node.new node && rm -r node.old`",
			h.issueHomeHint(), h.nodeName(), h.quotedHomePath())
	}
	return next + ", and start the agent. If the date is wrong, set the clock instead"
}

// enrollAgainHint explains how to enroll this host again and keep its settings.
func (h *host) enrollAgainHint() string {
	return fmt.Sprintf("on a keeper, run `keeper: secgossip invite %s`. Here, run `%s`, and paste the invitation",
		h.nodeName(), h.replaceHomeHint(fmt.Sprintf("secgossip --home %s enroll", h.quotedHomePath())))
}

// replaceHomeHint returns a shell command that moves the home away, runs the command by to create a new home,
// and restores config.yaml.
func (h *host) replaceHomeHint(by string) string {
	steps := fmt.Sprintf("mv -T %[1]s %[1]s.old && %[2]s", h.quotedHomePath(), by)
	if _, err := os.Stat(h.homeDir.Config()); err == nil {
		steps += fmt.Sprintf(" && cp -p %[1]s.old/config.yaml %[1]s/", h.quotedHomePath())
	}
	return steps
}

// missingHomeHint explains how to fix a missing or incomplete home.
func (h *host) missingHomeHint() string {
	inner := string(h.homeDir.NestedHome())
	switch _, err := os.Stat(string(h.homeDir)); {
	case inner != "": // scp -r creates a nested home if the target folder exists
		return fmt.Sprintf("a home was copied into this folder instead of replacing it: `mv %s %s.new && rmdir %s && mv %s.new %s`",
			shell.Quote(inner), h.quotedHomePath(), h.quotedHomePath(), h.quotedHomePath(), h.quotedHomePath())
	case err != nil || h.homeDir.IsEmpty():
		return "" // the error's own hint covers a missing home
	}
	return h.newHomeHint()
}

// newHomeHint explains how to get a complete home again.
func (h *host) newHomeHint() string {
	next := h.enrollAgainHint()
	if h.isKeeper {
		next = fmt.Sprintf("on the host with the root key, run `root: %s`, and copy %s to this host as %[3]s.new. "+
			"Here, run `test -d %[3]s.new && %[4]s`",
			h.issueHomeHint(), h.nodeName(), h.quotedHomePath(), h.replaceHomeHint(fmt.Sprintf("mv %[1]s.new %[1]s", h.quotedHomePath())))
	}
	return "copy one whole home here. Or, " + next
}

// mixedHomeHint is like newHomeHint, but does not use the node name from the home, because the home mixes
// files of several nodes.
func (h *host) mixedHomeHint() string { return (&host{homeDir: h.homeDir}).newHomeHint() }

// quotedHomePath returns the path of the home, quoted for a shell.
func (h *host) quotedHomePath() string { return shell.Quote(string(h.homeDir)) }

func (h *host) nodeName() string { return cmp.Or(h.node, "NAME") }

// issueHomeHint returns the command that creates a keeper's home. Other nodes use an invitation instead.
func (h *host) issueHomeHint() string {
	return fmt.Sprintf("secgossip pki issue node %[1]s --role keeper --out %[1]s", h.nodeName())
}

func (h *host) bindAddressHint() string {
	return fmt.Sprintf("`ip address` lists the addresses of this host: correct the setting in %s. If the address appears later, the agent waits for it", h.homeDir.Config())
}

func (h *host) editSettingsHint() string {
	return fmt.Sprintf("correct it in %s, and check the result with `secgossip --home %s agent --check`", h.homeDir.Config(), h.quotedHomePath())
}

// Explain converts an error that does not depend on a home to a Finding.
func Explain(err error) Finding { return new(host).explainFinding(Limits, err) }

// StoppedFinding returns the finding for an agent that is not running. busy reports whether there are other
// findings, which may be the cause.
func StoppedFinding(at homedir.Home, busy bool) Finding {
	f := Finding{Check: Agent, Description: "the agent of this host does not run", Cause: "it was never started, or it was stopped", NextStep: startAgentHint(at)}
	if busy {
		f.Cause, f.NextStep = "the problems above, or it was never started", "fix the problems above, and then "+f.NextStep
	}
	return f
}

// FailedCallFinding returns the finding for a failed call to an agent that may be on another host. cause may be empty.
func FailedCallFinding(at homedir.Home, cause string, err error) Finding {
	f := (&host{homeDir: at}).explainFinding(Client, err)
	f.Check, f.Cause = Client, cmp.Or(cause, f.Cause)
	return f
}

// NoAnswerFinding returns the finding for an agent of this host that runs and did not answer.
func NoAnswerFinding(err error) Finding {
	return Finding{
		Check: Agent, Description: fmt.Sprintf("the agent of this host runs and does not answer: %v", err),
		Cause: "the agent is still waiting to start, or is stuck", NextStep: "`journalctl -u secgossip -n 20`, or the agent's log elsewhere, shows what it waits for",
	}
}

// startAgentHint returns the command that starts the agent of a home.
func startAgentHint(at homedir.Home) string {
	if at == homedir.InstalledHome {
		return "`systemctl enable --now secgossip`"
	}
	return fmt.Sprintf("`secgossip --home %s agent`", shell.Quote(string(at)))
}

// ClusterFinding returns a problem that the agent reports in the form that doctor shows, which always has a cause.
func ClusterFinding(reported Finding) Finding {
	f := Finding{Code: reported.Code, Check: Cluster, Description: reported.Description, Cause: reported.Cause, NextStep: reported.NextStep}
	if f.Cause == "" { // some problems, such as those of handlers, have the cause after a colon
		f.Description, f.Cause, _ = strings.Cut(f.Description, ": ")
		f.Cause = cmp.Or(f.Cause, "see the log of the agent")
	}
	return f
}

// SandboxNotes returns a note for each sandbox layer that some handler lacks. layers is the "sandbox" section
// of the agent's statistics.
func SandboxNotes(layers map[string]string) (notes []Finding) {
	said := make(map[string]bool)
	for _, key := range slices.Sorted(maps.Keys(layers)) {
		detail, missing := strings.CutPrefix(layers[key], "enforced: false (")
		_, layer, _ := strings.Cut(key, " ") // the key is "HANDLER-NUMBER LAYER"
		if !missing || said[layer] {
			continue
		}
		said[layer] = true
		cause, next, found := problem.CutFix(strings.TrimSuffix(detail, ")"))
		if !found {
			next = "`secgossip handlers` lists the other layers, which remain in effect"
		}
		notes = append(notes, Finding{Check: Handlers, Description: "handlers run without a layer of their sandbox: " + layer, Cause: cause, NextStep: next})
	}
	return notes
}
