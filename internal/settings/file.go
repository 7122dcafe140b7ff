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

// maxFile limits the size of one settings file in bytes.
const maxFile = 1 << 20

// ReadTrusted reads a secgossip or Serf settings file. It fails if other users could change the file, because
// the settings decide which programs run. See home.OpenTrusted.
func ReadTrusted(path string) ([]byte, error) {
	file, err := home.OpenTrusted(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return readText(file)
}

// ReadAny is like ReadTrusted, but does not check permissions. An agent must not run with the result.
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

// onlyCommentsPattern matches a file with only comments and whitespace, which package yaml rejects.
var onlyCommentsPattern = pattern.New(`^(\s*(#.*)?\n)*\s*(#.*)?$`)

// Mistakes is the error for settings that could be parsed only in part. It includes the valid part, so that a
// check can report all other problems in the same run.
type Mistakes struct {
	Rest Settings // the settings that were parsed successfully
	text string
}

func (m *Mistakes) Error() string { return m.text }

// Hint suggests `secgossip import-serf` if the file contains keys of Serf.
func (m *Mistakes) Hint() string {
	if strings.Contains(m.text, config.HintPrefix) {
		return "`secgossip import-serf FILE` translates settings of Serf"
	}
	return ""
}

// parseSettings parses settings in YAML or JSON. It reports all unknown keys, duplicate keys and wrong types
// with their line numbers. An empty file is valid.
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
	if root.Kind == yaml.ScalarNode { // the file contains no key at all
		if slips := findCommonTypos(content, len(content)); len(slips) > 0 {
			return Settings{}, errors.New(formatMistakes(slips))
		}
	}
	return Settings{}, &Mistakes{settings, formatMistakes(append(findNoBreakSpaces(content), d.mistakes...))}
}

// codeFencePattern matches Markdown code fences, which users copy together with an example.
var codeFencePattern = pattern.New("(?m)^```.*$")

// rootOf parses a file and returns its root node. If the file is not valid YAML, it tries JSON, and then YAML
// without Markdown fences.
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
	return nil, errors.New(formatMistakes(explainSyntaxError(content, err)))
}

// mistake is a single error in a settings file.
type mistake struct {
	line        int // 0 if unknown
	description string
}

func (m mistake) String() string {
	if m.line == 0 {
		return m.description
	}
	return fmt.Sprintf("line %d: %s", m.line, m.description)
}

// maxMistakes limits the mistakes that an error lists. More would not fit on a screen, and a boot script can
// repeat a bad line thousands of times.
const maxMistakes = 20

// formatMistakes returns one line per mistake, sorted by line number and without repetitions.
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

// ConfigFor returns the config.yaml for a new home. It validates and includes only advertise, retry-join,
// rpc-addr, profile, event-handler, handler-writable and handler-network. It returns nil if all of these are empty.
func ConfigFor(s Settings) ([]byte, error) {
	advertise, retryJoin, rpcAddr := s.Advertise, s.RetryJoin, s.RPCAddr
	if len(advertise) == 0 && len(retryJoin) == 0 && rpcAddr == "" && s.Profile == "" && len(s.EventHandlers)+len(s.HandlerWritable) == 0 && !s.HandlerNetwork {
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
		// Reject providers, because the issuer of an identity must not choose which programs another host
		// runs.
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
		Writable  []string `yaml:"handler-writable,omitempty"`
		Network   bool     `yaml:"handler-network,omitempty"`
	}{advertise, retryJoin, rpcAddr, s.Profile, s.EventHandlers, s.HandlerWritable, s.HandlerNetwork})
}

// ReadAdvertise returns the advertise setting of a home.
func ReadAdvertise(at home.Home) ([]string, error) {
	settings, err := readHomeSettings(at)
	return settings.Advertise, err
}

// RPCAddrOf returns the address at which local clients reach the agent of a home. It returns "" if rpc-addr
// is not set or the settings cannot be read.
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

// localAddress returns the address at which local clients reach a listener on addr. For a wildcard it returns
// 127.0.0.1, because a host that listens on [::] may have IPv6 disabled.
func localAddress(addr netip.AddrPort) string {
	if addr.Addr().IsUnspecified() {
		addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), addr.Port())
	}
	return addr.String()
}

// UnlockOf returns the unlock settings of a home, which name the secret that decrypts the node's keys.
func UnlockOf(at home.Home) (home.Unlock, error) {
	settings, err := readHomeSettings(at)
	return settings.Unlock(), err
}

// StateDirOf returns the state directory that the settings of a home select. It ignores mistakes in other
// settings, because the agent may have started before the mistakes were made.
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
