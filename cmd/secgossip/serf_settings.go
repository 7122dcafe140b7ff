package main

import (
	"flag"
	"fmt"
	"io"

	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/serf/config"
)

// settingsOfSerf translates the agent flags that only Serf has into settings; see normalizeFlags.
func (e *env) settingsOfSerf(home homedir.Home) (settings.Values, error) {
	if len(e.serfFlags) == 0 {
		return nil, nil
	}
	var serfConfig config.Config
	flags := flag.NewFlagSet("agent", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	serfConfig.DefineFlags(flags)
	if err := flags.Parse(e.serfFlags); err != nil {
		return nil, err
	}
	return e.translateSerfSettings(serfConfig, home)
}

// translateSerfSettings translates Serf settings, and warns about each setting that has no equivalent.
func (e *env) translateSerfSettings(serfConfig config.Config, home homedir.Home) (settings.Values, error) {
	translated, err := settings.FromSerf(serfConfig, config.Host{Node: nodeOf(home), Open: settings.ReadTrusted})
	for _, remark := range translated.Remarks {
		e.warn(fmt.Sprintf("%s: %s", remark.Setting, remark.NextStep))
	}
	return translated.Values, err
}

// nodeOf returns the name of the node of a home, or "" if the home has no readable node certificate. It accepts an
// expired certificate, because the agent stores renewed certificates in its state directory.
func nodeOf(home homedir.Home) string {
	signer, err := home.Signer(home.DefaultStateDir())
	if err != nil {
		return ""
	}
	return signer.Name
}
