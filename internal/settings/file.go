package settings

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/discover"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/pattern"
	"github.com/secgossip/secgossip/internal/serf/config"
	"github.com/secgossip/secgossip/internal/textfile"
	"github.com/secgossip/secgossip/secgossip"
)

// maxFile bounds the settings file, in bytes.
const maxFile = 1 << 20

// ReadTrusted reads a settings file, of ours or of Serf's. It decides which programs run, so
// other users must not be able to change it: see home.OpenTrusted.
func ReadTrusted(path string) ([]byte, error) {
	file, err := home.OpenTrusted(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return readText(file)
}

// ReadAny reads a settings file that other users may be able to change, as ReadTrusted does
// others. No agent may use what it returns.
func ReadAny(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return readText(file)
}

func readText(file *os.File) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(file, maxFile+1))
	if err == nil && len(content) > maxFile {
		err = fmt.Errorf("%s: larger than %d bytes", file.Name(), maxFile)
	}
	if err != nil {
		return nil, err
	}
	text, err := textfile.Decode(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file.Name(), err)
	}
	return text, nil
}

// onlyCommentsPattern matches a file without settings, which package yaml refuses.
var onlyCommentsPattern = pattern.New(`^(\s*(#.*)?\n)*\s*(#.*)?$`)

// Mistakes is the error of a settings file of which only a part could be read. With that
// part, a check finds at once what else is wrong.
type Mistakes struct {
	Rest Settings // the valid part
	text string
}

func (m *Mistakes) Error() string { return m.text }

// Hint returns the next step for a file that was written for Serf.
func (m *Mistakes) Hint() string {
	if strings.Contains(m.text, config.HintPrefix) {
		return "`secgossip import-serf FILE` translates settings of Serf"
	}
	return ""
}

// parseSettings reads settings from YAML or JSON. It reports all unknown keys, repeated keys and values of
// the wrong type, each with its line. An empty file has no settings.
func parseSettings(content []byte) (Settings, error) {
	if onlyCommentsPattern().Match(content) {
		return Settings{}, nil
	}
	root, err := rootOf(content)
	if err != nil {
		return Settings{}, err
	}
	var d decoder
	settings := d.decodeSettings(root)
	if len(d.mistakes) == 0 {
		return settings, nil
	}
	if root.Kind == yaml.ScalarNode { // not one key was found
		if slips := findCommonTypos(content, len(content)); len(slips) > 0 {
			return Settings{}, errors.New(formatMistakes(slips))
		}
	}
	return Settings{}, &Mistakes{settings, formatMistakes(append(findNoBreakSpaces(content), d.mistakes...))}
}

// codeFencePattern matches the lines that Markdown has around a file.
var codeFencePattern = pattern.New("(?m)^```.*$")

// rootOf returns the node of a whole file.
func rootOf(content []byte) (*yaml.Node, error) {
	var document yaml.Node
	err := yaml.Load(content, &document)
	if err == nil {
		if document.Kind == yaml.DocumentNode && len(document.Content) == 1 {
			return resolveAlias(document.Content[0]), nil
		}
		return &document, nil
	}
	if root, ok := rootOfJSON(content); ok {
		return root, nil
	}
	if plain := codeFencePattern().ReplaceAll(content, []byte("#")); !bytes.Equal(plain, content) {
		return rootOf(plain)
	}
	return nil, errors.New(formatMistakes(syntaxMistakes(content, err)))
}

// mistake is one thing wrong with a settings file.
type mistake struct {
	line int // 0: unknown
	what string
}

func (m mistake) String() string {
	if m.line == 0 {
		return m.what
	}
	return fmt.Sprintf("line %d: %s", m.line, m.what)
}

// maxMistakes bounds how many mistakes an error lists. More fit on no screen, and a script that
// runs at every boot can repeat one thousands of times.
const maxMistakes = 20

// formatMistakes lists mistakes by their lines, each once.
func formatMistakes(mistakes []mistake) string {
	slices.SortStableFunc(mistakes, func(a, b mistake) int { return a.line - b.line })
	mistakes = slices.Compact(mistakes)
	var lines []string
	for i, m := range mistakes {
		if i == maxMistakes {
			lines = append(lines, fmt.Sprintf("and %d more", len(mistakes)-i))
			break
		}
		lines = append(lines, m.String())
	}
	return strings.Join(lines, "\n")
}

// ConfigFor returns a settings file for a new home, with the addresses at which others
// reach the node, those it joins by, where it listens for clients, its profile and its
// handlers. It is empty if all of them are, and has no other of the settings.
func ConfigFor(s Settings) ([]byte, error) {
	advertise, retryJoin, rpcAddr := s.Advertise, s.RetryJoin, s.RPCAddr
	if len(advertise) == 0 && len(retryJoin) == 0 && rpcAddr == "" && s.Profile == "" && len(s.EventHandlers) == 0 {
		return nil, nil
	}
	if s.Profile != "" {
		if _, err := secgossip.ParseProfile(s.Profile); err != nil {
			return nil, err
		}
	}
	if rpcAddr != "" {
		if _, _, err := parseListen(rpcAddr, defaultRPCPort); err != nil {
			return nil, err
		}
	}
	for _, a := range advertise {
		if _, err := parseAdvertise(a); err != nil {
			return nil, err
		}
	}
	for _, text := range s.EventHandlers {
		if _, err := handler.ParseSpec(text); err != nil {
			return nil, err
		}
	}
	for _, place := range retryJoin {
		// The issuer of an identity must not choose what another host runs.
		if _, _, ok := discover.Provider(place); ok {
			return nil, fmt.Errorf("%.64q: %w", place, discover.ErrNoPrograms)
		}
	}
	return yaml.Dump(struct {
		Advertise []string `yaml:"advertise,omitempty"`
		RetryJoin []string `yaml:"retry-join,omitempty"`
		RPCAddr   string   `yaml:"rpc-addr,omitempty"`
		Profile   string   `yaml:"profile,omitempty"`
		Handlers  []string `yaml:"event-handler,omitempty"`
	}{advertise, retryJoin, rpcAddr, s.Profile, s.EventHandlers})
}

// Advertised returns the addresses that the settings of a home advertise.
func Advertised(at home.Home) ([]string, error) {
	settings, err := readHomeSettings(at)
	return settings.Advertise, err
}

// RPCAddrOf returns the address at which clients on this host reach the agent of a home,
// by its settings. It is empty if they name none or cannot be read.
func RPCAddrOf(at home.Home) string {
	settings, err := readHomeSettings(at)
	if err != nil || settings.RPCAddr == "" {
		return ""
	}
	addr, _, err := parseListen(settings.RPCAddr, defaultRPCPort)
	if err != nil {
		return ""
	}
	return localAddress(addr)
}

// localAddress returns the address at which clients on this host reach an agent that listens at addr. The
// host may have no IPv6, though [::] is in its settings.
func localAddress(addr netip.AddrPort) string {
	if addr.Addr().IsUnspecified() {
		addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), addr.Port())
	}
	return addr.String()
}

// UnlockOf returns what opens the node's encrypted files, by the settings of a home.
func UnlockOf(at home.Home) (home.Unlock, error) {
	settings, err := readHomeSettings(at)
	return settings.Unlock(), err
}

// StateDirOf returns the state directory of a home, by its settings. It ignores mistakes in other settings, because the
// agent may have started before they were made.
func StateDirOf(at home.Home) (home.StateDir, error) {
	order, err := KeeperOrderOf(at)
	return order.StateDir, err
}

// KeeperOrderOf returns the settings of a home that a new keeper needs. It ignores mistakes like StateDirOf.
func KeeperOrderOf(at home.Home) (home.KeeperOrder, error) {
	settings, err := readHomeSettings(at)
	if partly, ok := errors.AsType[*Mistakes](err); ok {
		settings, err = partly.Rest, nil
	}
	if err != nil {
		return home.KeeperOrder{}, err
	}
	return home.KeeperOrder{Unlock: settings.Unlock(), StateDir: at.StateDir(settings.StateDir), IsKeyringInMemory: settings.Keyring == KeyringMemory}, nil
}
