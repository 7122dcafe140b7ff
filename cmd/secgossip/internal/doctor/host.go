package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/agent"
	"github.com/secgossip/secgossip/internal/agent/discover"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/pki"
)

// host holds the state of the checks for one host and its home.
type host struct {
	homeDir    homedir.Home
	node       string // node name; empty if the credential is unreadable
	isKeeper   bool
	credential *pki.Credential // the node's credential; nil if it is unreadable
	settings   settings.Settings
	findings   []Finding
}

// CheckHost checks the home of a node and the resources that its agent needs. The agent may be running. CheckHost
// changes nothing. notes are observations that may be intended, so the user must judge them.
func CheckHost(ctx context.Context, at homedir.Home, now time.Time) (found, notes []Finding) {
	h := &host{homeDir: at}
	files := settings.NewFiles(at, nil)
	values, mistakes := files.Read()
	chosen, badValues := values.Parse()
	h.settings = chosen
	dir := at.StateDir(chosen.StateDir)
	h.readIdentity(dir)
	all := agent.FindProblems(at, chosen, errors.Join(mistakes, files.CheckMisnamedFiles(), badValues))
	if owner, ok := at.OtherOwner(); ok {
		// Report the owner once, instead of an error for each file.
		h.findings = append(h.findings, Finding{
			Check: Permissions, Description: fmt.Sprintf("%s belongs to user %s, and this is root", at, owner),
			Cause:    "the agent is started as that user; or the files kept their owner when they were copied from another host",
			NextStep: fmt.Sprintf("`sudo -u %s secgossip --home %s doctor` checks as that user. If root starts the agent, `chown -R 0:0 %s`", owner, h.quotedHomePath(), h.quotedHomePath()),
		})
		all = agent.Findings{Limits: all.Limits, Addresses: all.Addresses}
	}
	for _, part := range []struct {
		check string
		err   error
	}{
		{Settings, all.Settings}, {Home, all.Home}, {Limits, all.Limits}, {Addresses, all.Addresses}, {Handlers, all.Handlers},
	} {
		for _, err := range splitErrors(part.err) {
			h.findings = append(h.findings, h.explainFinding(part.check, err))
		}
	}
	if all.Home == nil {
		h.checkExpiry(now)
	}
	h.checkHandlerFolder()
	h.checkSpace(dir)
	h.resolveJoinNames(ctx, chosen)
	return h.findings, slices.Concat(clockNote(), h.addressNote(chosen))
}

// readIdentity reads the node's name and role, if possible. It does not verify them, because they are only
// used for findings and hints.
func (h *host) readIdentity(dir homedir.StateDir) {
	files, err := h.homeDir.ReadFiles(dir)
	if err != nil {
		return
	}
	trust, err := pki.ParseBundle(files.Bundle)
	if err != nil {
		return
	}
	if own, err := trust.ReadVerified(files.Credential); err == nil {
		h.credential, h.node, h.isKeeper = own, string(own.Name), own.HasRole(pki.RoleKeeper)
	}
}

// checkExpiry adds a finding if the certificate has expired or its renewal is overdue. Neither prevents the
// agent from starting.
func (h *host) checkExpiry(now time.Time) {
	if h.credential == nil || !h.credential.Term().Overdue(h.credential.NotAfter, now) {
		return
	}
	f := Finding{
		Check:       Certificate,
		Description: fmt.Sprintf("the certificate of %s ends at %s", h.node, formatDate(h.credential.NotAfter)),
		Cause:       "this host was off, or its agent reaches no keeper, which would renew it",
		NextStep:    "start the agent and make sure that a keeper runs, so that the certificate is renewed automatically",
	}
	if now.After(h.credential.NotAfter) {
		f.Description = fmt.Sprintf("the certificate of %s has expired, at %s", h.node, formatDate(h.credential.NotAfter))
		f.NextStep = fmt.Sprintf("start the agent and make sure that a keeper runs: until %s, the certificate is renewed automatically", formatDate(h.credential.NotAfter.Add(pki.ReturnTime)))
	}
	h.findings = append(h.findings, f)
}

// checkHandlerFolder adds a finding for each file in the folder of handlers that looks like a handler and does not run.
func (h *host) checkHandlerFolder() {
	_, skipped := h.settings.WithFolderHandlers(settings.ListFolder(h.homeDir))
	for _, file := range skipped {
		if !file.MayBeIntended {
			h.findings = append(h.findings, Finding{
				Check: Handlers, Description: file.Reason, Cause: "the agent skips this file",
				NextStep: file.Fix + "; if the file should not run, add .disabled to its name",
			})
		}
	}
}

// minFreeSpace is the free disk space in bytes that an agent needs. Its journal alone can take 14 MiB.
const minFreeSpace = 16 << 20

// checkSpace adds a finding if the disk is almost full or has no free inodes.
func (h *host) checkSpace(dir homedir.StateDir) {
	free, files, ok := spaceAt(string(dir))
	if !ok || free >= minFreeSpace && files > 0 {
		return
	}
	what := fmt.Sprintf("%s has %d KiB left on its disk, and an agent needs up to %d", dir, free>>10, minFreeSpace>>10)
	if files == 0 {
		what = fmt.Sprintf("the disk of %s has no free inodes", dir)
	}
	h.findings = append(h.findings, Finding{
		Check: Disk, Description: what, Cause: "the disk is full",
		NextStep: fmt.Sprintf("free some space: `df -h %[1]s` shows the disk usage, and `du -xh %[1]s | sort -h | tail` shows the largest folders", shell.Quote(string(dir))),
	})
}

// lookUpTime limits the total time for all DNS lookups.
const lookUpTime = 5 * time.Second

// resolveJoinNames looks up the host names in join and retry-join. It skips exec: providers, because the
// agent's own checks cover those programs.
func (h *host) resolveJoinNames(ctx context.Context, chosen settings.Settings) {
	ctx, cancel := context.WithTimeout(ctx, lookUpTime)
	defer cancel()
	for _, place := range slices.Concat(chosen.Join, chosen.RetryJoin) {
		if _, _, program := discover.ParseProviderTarget(place); program || discover.CheckTarget(place) != nil {
			continue
		}
		addresses, err := discover.Finder{}.Find(ctx, []string{place})
		for _, address := range addresses {
			name, _, split := net.SplitHostPort(address)
			if split != nil {
				name = strings.Trim(address, "[]")
			}
			_, wrong := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
			err = errors.Join(err, wrong)
		}
		if err != nil {
			h.findings = append(h.findings, h.nameFinding(place, err))
		}
	}
}

func (h *host) nameFinding(place string, err error) Finding {
	f := Finding{
		Check: Names, Description: fmt.Sprintf("the agent should join through %s, which cannot be looked up: %v", place, err),
		Cause:    "the name is mistyped, or is not known to the name servers of this host",
		NextStep: fmt.Sprintf("correct it in %s, or use the IP address there", h.homeDir.Config()),
	}
	if lookUp, ok := errors.AsType[*net.DNSError](err); ok && !lookUp.IsNotFound {
		f.Cause = "no name server answers this host"
		f.NextStep = "`cat /etc/resolv.conf` lists the name servers: correct it, or use the IP address in " + h.homeDir.Config()
	}
	return f
}

// addressNote returns a note if the settings advertise an address that no interface of this host has.
func (h *host) addressNote(chosen settings.Settings) []Finding {
	own, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	for _, at := range chosen.Advertise {
		if slices.ContainsFunc(own, func(a net.Addr) bool {
			return strings.HasPrefix(a.String(), at.Addr().String()+"/") || at.Addr().IsLoopback()
		}) {
			continue
		}
		return []Finding{{
			Check: Addresses, Description: fmt.Sprintf("this host advertises the address %s, which none of its interfaces has", at.Addr()),
			Cause:    "port mapping, which is fine; or the home was copied from another host, or this one has moved",
			NextStep: fmt.Sprintf("if it is wrong, correct `advertise` in %s, and restart the agent", h.homeDir.Config()),
		}}
	}
	return nil
}

func formatDate(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }
