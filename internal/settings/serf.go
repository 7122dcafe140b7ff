package settings

import (
	"fmt"

	"go.yaml.in/yaml/v4"

	"github.com/secgossip/secgossip/internal/serf/config"
)

// SerfTranslation are the settings of a Serf agent in our terms.
type SerfTranslation struct {
	Settings Settings
	Text     []byte // the same as a settings file
	Remarks  []config.Remark
}

// FromSerf translates settings of a Serf agent.
func FromSerf(theirs config.Config, host config.Host) (SerfTranslation, error) {
	ours, remarks, err := theirs.Translate(host)
	if err != nil {
		return SerfTranslation{}, err
	}
	text, err := yaml.Dump(ours)
	if err != nil {
		return SerfTranslation{}, fmt.Errorf("internal error: %w", err)
	}
	settings, err := parseSettings(text)
	settings.Places = nil // the text is ours
	return SerfTranslation{Settings: settings, Text: text, Remarks: remarks}, err
}
