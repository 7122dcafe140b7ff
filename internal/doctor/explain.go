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

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
)

// remedy says how an error comes about, and what mends it.
type remedy struct {
	target error  // nil: any
	check  string // empty: that of the check that found it
	cause  string
	next   func(h *host) string // nil: what the error says itself
}

// remedies are for errors of all checks. The first that fits counts.
var remedies = []remedy{
	{keyring.ErrLockedMemory, Limits, "keys lie in locked memory, and this user may lock too little of it", nil},
	{syscall.EROFS, Disk, "the file system is read-only: in a container, or since the disk had an error", nil},
	{syscall.ENOSPC, Disk, "the disk is full", nil},
	{pki.ErrNotYetValid, Clock, "the clock of this host is behind", setClockHint},
	{pki.ErrExpired, Certificate, "this host was off, or reached no keeper, until 30 days after that", (*host).newIdentityHint},
	{pki.ErrRevoked, Certificate, "a keeper revoked the identity of this host", nil},
	{pki.ErrForeign, Home, mixedHomesCause, (*host).unknownOwnerHint},
	{pki.ErrUnknownSigner, Home, mixedHomesCause, (*host).unknownOwnerHint},
	{pki.ErrMismatch, Home, mixedHomesCause, (*host).unknownOwnerHint},
	{keyring.ErrPermissions, Permissions, "the file was copied or changed by hand: keys must be for the agent's user alone, and nobody else may change whom it trusts", nil},
	{keyring.ErrNewer, Home, "a later version of secgossip wrote the file", nil},
	{keyring.ErrWrongKey, Home, mixedHomesCause + ", or its keys are encrypted with something else", (*host).newHomeHint},
	{keyring.ErrDamaged, Home, "a copy was cut short, or the disk has damaged the file", (*host).newHomeHint},
	{home.ErrMissing, Home, "this host was not set up, or not all of its files were copied", (*host).missingHomeHint},
}

const mixedHomesCause = "files of several homes lie in this one"

// remediesByCheck are for all other errors, by who found them.
var remediesByCheck = map[string][]remedy{
	Addresses: {
		{syscall.EADDRINUSE, "", "another program listens there", nil},
		{syscall.EADDRNOTAVAIL, "", "its network is not up yet, the address is mistyped, or the settings are another host's", (*host).bindAddressHint},
		{fs.ErrPermission, "", "ports below 1024 are for root, and the agent listens without root's rights", nil},
	},
	Home:     {{fs.ErrPermission, Permissions, "the files are another user's", nil}},
	Settings: {{nil, "", "the settings have a mistake", (*host).editSettingsHint}},
	Limits:   {{nil, "", "the service manager or the shell sets a limit that is too low", nil}},
	Handlers: {
		{fs.ErrNotExist, "", "that program is not there, or not by this path", (*host).editSettingsHint},
		{nil, "", "the settings name what this host does not have, or does not allow", (*host).editSettingsHint},
	},
}

// explainFinding makes a finding of an error that one of the checks has found.
func (h *host) explainFinding(check string, err error) Finding {
	what, command := splitCommand(err.Error())
	f := Finding{Check: check, What: what}
	for _, r := range append(remedies[:len(remedies):len(remedies)], append(remediesByCheck[check], remedy{cause: "see the log of the agent"})...) {
		if r.target != nil && !errors.Is(err, r.target) {
			continue
		}
		f.Check, f.Cause = cmp.Or(r.check, check), r.cause
		if r.next != nil {
			f.Next = r.next(h)
		}
		break
	}
	if file := h.settings.FileOf(err.Error()); file != "" {
		f.Next = strings.ReplaceAll(f.Next, h.at.Config(), file)
	}
	// What the error says itself is about this very file.
	var own []string
	for _, text := range []string{command, shell.StepOf(err)} {
		if text != "" {
			own = append(own, text)
		}
	}
	if f.Next == "" || command != "" {
		f.Next = h.fillNodeName(strings.Join(own, "; "))
	}
	if rest, holder, found := strings.Cut(f.Next, "; it is taken by "); found {
		_, pid, _ := strings.Cut(holder, ", process ")
		_, instead, _ := strings.Cut(rest, "stop it, or ")
		f.Cause, f.Next = holder+", listens there", fmt.Sprintf("`kill %s` ends it. Or %s", pid, instead)
	}
	return f
}

// splitCommand takes what mends it off the end of an error.
func splitCommand(text string) (what, next string) {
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

// fillNodeName puts the name of this host's node into commands that ask for it.
func (h *host) fillNodeName(next string) string {
	if h.node == "" {
		return next
	}
	return strings.NewReplacer("secgossip invite NAME", "secgossip invite "+h.node, "--out DIR", "--out "+h.node, "DIR/node", h.node+"/node").Replace(next)
}

func setClockHint(*host) string {
	return "`timedatectl set-ntp true` has it set and kept right. The agent waits for that"
}

// newIdentityHint says how this host comes by a new identity. A keeper needs the root for that, and keeps
// everything else.
func (h *host) newIdentityHint() string {
	next := h.enrollAgainHint()
	if h.isKeeper {
		next = fmt.Sprintf("where the root is, run `root: %s`, and copy %s/node to this host as %s/node.new. Here, run `cd %[3]s && mv node node.old && mv node.new node && rm -r node.old`",
			h.issueHomeHint(), h.nodeName(), h.dir())
	}
	return next + ", and start the agent. If the date is wrong, set the clock instead"
}

// enrollAgainHint says how this host becomes a member again, with its settings.
func (h *host) enrollAgainHint() string {
	return fmt.Sprintf("on a keeper, run `keeper: secgossip invite %s`. Here, run `%s`, which asks for the line that it prints",
		h.nodeName(), h.replaceHomeHint(fmt.Sprintf("secgossip --home %s enroll", h.dir())))
}

// replaceHomeHint is how a new home comes in the place of this one, by a command that makes it.
func (h *host) replaceHomeHint(by string) string {
	steps := fmt.Sprintf("mv %[1]s %[1]s.old && %[2]s", h.dir(), by)
	if _, err := os.Stat(h.at.Config()); err == nil {
		steps += fmt.Sprintf(" && cp -p %[1]s.old/config.yaml %[1]s/", h.dir())
	}
	return steps
}

// missingHomeHint says what to do about a home that is not there, or not whole.
func (h *host) missingHomeHint() string {
	inner := string(h.at.NestedHome())
	switch _, err := os.Stat(string(h.at)); {
	case inner != "": // which is what scp -r makes where the folder is there already
		return fmt.Sprintf("a home was copied into this folder and not in its place: `mv %s %s.new && rmdir %s && mv %s.new %s`",
			shell.Quote(inner), h.dir(), h.dir(), h.dir(), h.dir())
	case err != nil || h.at.IsEmpty():
		return "" // nothing is there
	}
	return h.newHomeHint()
}

// newHomeHint says how this host comes by a whole home again.
func (h *host) newHomeHint() string {
	next := h.enrollAgainHint()
	if h.isKeeper {
		next = fmt.Sprintf("where the root is, run `root: %s`, and copy %s to this host as %s.new. Here, run `%s`",
			h.issueHomeHint(), h.nodeName(), h.dir(), h.replaceHomeHint(fmt.Sprintf("mv %[1]s.new %[1]s", h.dir())))
	}
	return "copy one whole home here. Or, " + next
}

// unknownOwnerHint is newHome where nobody can tell whose the home was.
func (h *host) unknownOwnerHint() string { return (&host{at: h.at}).newHomeHint() }

// dir is the home as a shell takes it.
func (h *host) dir() string { return shell.Quote(string(h.at)) }

func (h *host) nodeName() string { return cmp.Or(h.node, "NAME") }

// issueHomeHint makes a keeper's home. The others are made by an invitation.
func (h *host) issueHomeHint() string {
	return fmt.Sprintf("secgossip pki issue node %[1]s --role keeper --out %[1]s", h.nodeName())
}

func (h *host) bindAddressHint() string {
	return fmt.Sprintf("`ip address` shows those of this host: correct the setting in %s. The agent waits for an address that comes later", h.at.Config())
}

func (h *host) editSettingsHint() string {
	return fmt.Sprintf("correct it in %s: `secgossip --home %s agent --check` tells when it is right", h.at.Config(), h.dir())
}

// Explain makes a finding of an error that does not depend on a home.
func Explain(err error) Finding { return new(host).explainFinding(Limits, err) }

// StoppedFinding says that the agent of a home does not run. busy is that more was found, which may
// be why.
func StoppedFinding(at home.Home, busy bool) Finding {
	f := Finding{Agent, "the agent of this host does not run", "nobody has started it, or it was stopped", startAgentHint(at)}
	if busy {
		f.Cause, f.Next = "what is above, or nobody has started it", "mend what is above, and then "+f.Next
	}
	return f
}

// NoAnswerFinding says that an agent did not answer, and why if that is known.
func NoAnswerFinding(at home.Home, cause string, err error) Finding {
	if at.HasClientAlone() {
		f := (&host{at: at}).explainFinding(Client, err)
		f.Check, f.Cause = Client, cmp.Or(cause, f.Cause)
		return f
	}
	return Finding{
		Agent, fmt.Sprintf("the agent of this host runs and does not answer: %v", err), "it waits for something before it joins, or is stuck",
		"`journalctl -u secgossip -n 20`, or wherever its log goes, says what it waits for",
	}
}

// startAgentHint is how the agent of a home is started.
func startAgentHint(at home.Home) string {
	if at == home.InstalledHome {
		return "`systemctl enable --now secgossip`"
	}
	return fmt.Sprintf("`secgossip --home %s agent`", shell.Quote(string(at)))
}

// ClusterFinding makes a finding of what an agent reports.
func ClusterFinding(what, cause, next string) Finding {
	if cause == "" { // texts of handlers and the like end with it
		var found bool
		if what, cause, found = strings.Cut(what, ": "); !found {
			cause = "see the log of the agent"
		}
	}
	return Finding{Cluster, what, cause, next}
}

// SandboxNotes says which layers of the sandbox handlers run without. layers are those of each handler,
// as an agent's statistics have them.
func SandboxNotes(layers map[string]string) (notes []Finding) {
	said := make(map[string]bool)
	for _, key := range slices.Sorted(maps.Keys(layers)) {
		detail, missing := strings.CutPrefix(layers[key], "enforced: false (")
		_, layer, _ := strings.Cut(key, " ") // behind the number of the handler
		if !missing || said[layer] {
			continue
		}
		said[layer] = true
		cause, next, found := strings.Cut(strings.TrimSuffix(detail, ")"), "; fix: ")
		if !found {
			next = "`secgossip handlers` lists the others: they hold without it"
		}
		notes = append(notes, Finding{Handlers, fmt.Sprintf("handlers run without a layer of their sandbox: %s", layer), cause, next})
	}
	return notes
}
