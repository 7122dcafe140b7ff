package network

import (
	"errors"
	"time"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/settings"
	"github.com/secgossip/secgossip/pki"
)

// checkedReload holds the settings and identity that checkReload has validated, until applyReload applies
// them.
type checkedReload struct {
	number   uint64
	settings settings.Settings
	plan     settings.Plan
	identity *home.VerifiedIdentity
}

// checkReload is the first phase of a reload. It validates the settings and identity files from the runner,
// and stores them without applying them.
func (a *agent) checkReload(c *link.CheckReload) error {
	a.pendingReload = nil
	settings, err := settings.FromRunner(c.Settings)
	if err != nil {
		return err
	}
	plan, err := settings.Plan()
	if err != nil {
		return err
	}
	files := home.Files{Bundle: c.Bundle, Certificate: c.Certificate, Credential: c.Credential}
	identity, err := a.identity.Reread(files, time.Now())
	if err != nil {
		return err
	}
	if own := a.credential.Load(); identity.Credential.Term().Signed.Before(own.Credential.Term().Signed) {
		// The credential on disk is older than the one in use, because a write failed or an old file was
		// restored. Prefer the credential in use, which expires later.
		certificate, err := a.identity.Identity.Certificate()
		if err != nil {
			return err
		}
		files.Certificate, files.Credential = pki.EncodeCertificates(certificate.Certificate), own.Raw
		if newer, err := a.identity.Reread(files, time.Now()); err == nil {
			identity = newer
		}
	}
	a.pendingReload = &checkedReload{c.Number, settings, plan, identity}
	return nil
}

// applyReload is the second phase of a reload. It applies the result of checkReload with the same number, and
// returns the names of the changed settings.
func (a *agent) applyReload(number uint64) (changed []string, err error) {
	next := a.pendingReload
	a.pendingReload = nil
	if next == nil || next.number != number {
		return nil, errors.New("internal error: no checked reload has that number")
	}
	if err := a.applyReloadedIdentity(next.identity); err != nil {
		return nil, err
	}
	a.logger.Info("identity reloaded", "until", next.identity.Credential.NotAfter)
	changed, err = a.applySettings(next.settings, next.plan)
	if renewErr := a.node.Renew(next.identity.Raw); renewErr != nil {
		a.logger.Error("cannot announce the new certificate to the cluster: reload again", "error", renewErr)
		err = errors.Join(err, renewErr)
	}
	return changed, err
}

func (a *agent) applyReloadedIdentity(identity *home.VerifiedIdentity) error {
	a.identityStore.mu.Lock()
	defer a.identityStore.mu.Unlock()
	if err := identity.Use(); err != nil {
		return err
	}
	a.credential.Store(identity)
	return nil
}

// applySettings applies the log level and the tags, which can change without a restart. It returns the names
// of the changed settings.
func (a *agent) applySettings(settings settings.Settings, plan settings.Plan) (changed []string, err error) {
	if plan.Level != a.level.Level() {
		a.level.Set(plan.Level)
		changed = append(changed, "log-level")
	}
	retagged, err := a.tags.reloadTags(a.node, settings.Tags)
	if retagged && err == nil {
		changed = append(changed, "tag")
	}
	return changed, err
}
