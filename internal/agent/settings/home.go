package settings

import (
	"errors"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/discover"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/secgossip"
)

// InitialConfig holds the settings that init, enroll and pki issue write into a new home.
type InitialConfig struct {
	Advertise       []string `yaml:"advertise,omitempty"`
	RetryJoin       []string `yaml:"retry-join,omitempty"`
	RPCAddr         string   `yaml:"rpc-addr,omitempty"`
	Profile         string   `yaml:"profile,omitempty"`
	EventHandlers   []string `yaml:"event-handler,omitempty"`
	HandlerWritable []string `yaml:"handler-writable,omitempty"`
	HandlerNetwork  bool     `yaml:"handler-network,omitempty"`
}

// Marshal validates the settings and returns them as the content of config.yaml. It returns nil if no setting is set.
func (c InitialConfig) Marshal() ([]byte, error) {
	var problems []error
	note := func(_ any, err error) { problems = append(problems, err) }
	if c.Profile != "" {
		note(secgossip.ParseProfile(c.Profile))
	}
	if c.RPCAddr != "" {
		note(parseRPCAddr(c.RPCAddr))
	}
	for _, text := range c.Advertise {
		note(parseAdvertise(text))
	}
	for _, text := range c.EventHandlers {
		note(handler.ParseSpec(text))
	}
	text, err := yaml.Dump(c)
	if err = errors.Join(append(problems, err)...); err != nil || string(text) == "{}\n" {
		return nil, err
	}
	if err := checkJoinAddresses(text, c.RetryJoin); err != nil {
		return nil, err
	}
	return text, nil
}

// checkJoinAddresses reads the file in text as the agent will. It returns an error unless retry-join consists of
// exactly these addresses. Threat C12: the issuer of an identity supplies them, and must not choose a program.
func checkJoinAddresses(text []byte, addresses []string) error {
	values, err := decodeFile("config.yaml", text)
	if err != nil {
		return err
	}
	var targets []string
	for _, item := range values.itemsOf("retry-join").split(splitJoinTargets) {
		if _, _, isProgram := discover.ParseProviderTarget(item.text); isProgram {
			return fmt.Errorf("%.64q: %w", item.text, discover.ErrProviderNotAllowed)
		}
		targets = append(targets, item.text)
	}
	for i, address := range addresses {
		if i >= len(targets) || targets[i] != address || discover.CheckTarget(address) != nil {
			return fmt.Errorf("join address %.64q: expected HOST or HOST:PORT", address)
		}
	}
	return nil
}

// ReadAdvertise returns the advertise setting of a home, as the user wrote it.
func ReadAdvertise(home homedir.Home) (addresses []string, err error) {
	values, err := NewFiles(home, nil).Read()
	for _, item := range values.itemsOf("advertise").split(scalar.SplitWords) {
		addresses = append(addresses, item.text)
	}
	return addresses, err
}

// readLocalSettings returns the settings with which a command finds the agent and the keys of a home. It parses no
// other setting, because a home may have a thousand handlers. The error does not include invalid values.
func readLocalSettings(home homedir.Home) (s Settings, err error) {
	s.values, err = NewFiles(home, nil).Read()
	needed := []string{"rpc-addr", "state-dir", "keyring", "unlock-passphrase-file", "unlock-identity-file"}
	s.values.parseKeys(slices.DeleteFunc(s.keys(), func(k key) bool {
		return !slices.Contains(needed, k.name)
	}), ignoreProblem)
	return s, err
}

// RPCAddrOf returns the address at which local clients reach the agent of a home. It returns "" if rpc-addr is not set
// or cannot be read.
func RPCAddrOf(home homedir.Home) string {
	if s, _ := readLocalSettings(home); s.values.Text("rpc-addr") != "" && s.RPC.IsValid() {
		return s.LocalRPCAddr()
	}
	return ""
}

// StateDirOf returns the state directory that the settings of a home select.
func StateDirOf(home homedir.Home) (homedir.StateDir, error) {
	order, err := KeeperOrderOf(home)
	return order.StateDir, err
}

// KeeperOrderOf returns the settings of a home that locate and decrypt its keys. It ignores mistakes in single
// settings, because the agent may have started before the mistakes were made.
func KeeperOrderOf(home homedir.Home) (homedir.KeeperOptions, error) {
	s, err := readLocalSettings(home)
	if _, isPartial := errors.AsType[*Mistakes](err); err != nil && !isPartial {
		return homedir.KeeperOptions{}, err
	}
	return homedir.KeeperOptions{
		Unlock: s.Unlock, StateDir: home.StateDir(s.StateDir), IsKeyringInMemory: s.Keyring == KeyringMemory,
	}, nil
}

// UnlockOf returns the unlock settings of a home. It fails for any mistake in the files, because a misspelled key may
// hide the secret that the user has chosen.
func UnlockOf(home homedir.Home) (homedir.Unlock, error) {
	s, err := readLocalSettings(home) // the caller validates the unlock settings
	return s.Unlock, err
}
