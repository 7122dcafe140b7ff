package settings

import (
	"fmt"

	"go.yaml.in/yaml/v4"

	"github.com/secgossip/secgossip/internal/serf/config"
)

// SerfTranslation holds the settings that FromSerf has translated from a Serf configuration.
type SerfTranslation struct {
	Values  Values
	Text    []byte // Values as YAML
	Remarks []config.Remark
}

// FromSerf translates the configuration of a Serf agent to secgossip settings.
func FromSerf(serfConfig config.Config, host config.Host) (SerfTranslation, error) {
	translated, remarks, err := serfConfig.Translate(host)
	if err != nil {
		return SerfTranslation{}, err
	}
	text, err := yaml.Dump(translated)
	if err != nil {
		return SerfTranslation{}, fmt.Errorf("internal error: %w", err)
	}
	values, err := decodeFile("", text) // line numbers in the generated text would not help the user
	return SerfTranslation{Values: values, Text: text, Remarks: remarks}, err
}
