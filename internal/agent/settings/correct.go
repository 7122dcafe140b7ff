package settings

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
)

// CorrectAdvertise returns new contents for settings files, by path, if the home advertises an address that c lacks.
// Lists are merged across files, so a further file cannot correct an address. CorrectAdvertise returns an error if the
// correction would change a file that a person has written.
func (c InitialConfig) CorrectAdvertise(home homedir.Home) (map[string][]byte, error) {
	values, _ := NewFiles(home, nil).Read() // the agent reports mistakes in the files
	others := values.itemsOf("advertise").split(scalar.SplitWords).except(c.Advertise)
	if len(c.Advertise) == 0 || len(others) == 0 {
		return nil, nil
	}
	corrected, addresses := make(map[string][]byte), c.Advertise
	for _, value := range values {
		if value.key != "advertise" {
			continue
		}
		former, isGenerated := readGeneratedFile(value.file)
		if !isGenerated {
			return nil, problem.New(fmt.Errorf("this host already advertises %q, which is missing from --advertise",
				others[0].text),
				"correct the advertise setting in {}, restart the agent, and run the command again", value.file)
		}
		former.Advertise, addresses = addresses, nil
		content, err := former.Marshal()
		if err != nil {
			return nil, err
		}
		corrected[value.file] = content
	}
	return corrected, nil
}

// readGeneratedFile returns the settings in a file, and reports whether the file is still as init or enroll wrote it.
func readGeneratedFile(path string) (c InitialConfig, isGenerated bool) {
	isSetup, _ := filepath.Match("[0-9][0-9]-setup.yaml", filepath.Base(path))
	content, err := os.ReadFile(path)
	if !isSetup && filepath.Base(path) != "config.yaml" || err != nil || yaml.Load(content, &c) != nil {
		return c, false
	}
	generated, err := c.Marshal()
	return c, err == nil && bytes.Equal(generated, content)
}

// DescribeOtherHandlerSettings returns a line for each setting for handlers that the home has and c lacks. It returns
// nil if c names no handler.
func (c InitialConfig) DescribeOtherHandlerSettings(home homedir.Home) (lines []string) {
	if len(c.EventHandlers) == 0 {
		return nil
	}
	values, _ := NewFiles(home, nil).Read() // the agent reports mistakes in the files
	describe := func(key string, items Values) {
		for _, item := range items {
			lines = append(lines, fmt.Sprintf("%s%s %q also applies; if that is a mistake, remove it from the file",
				item.place, key, item.text))
		}
	}
	describe("event-handler", values.itemsOf("event-handler").except(c.EventHandlers))
	describe("handler-writable", values.itemsOf("handler-writable").split(scalar.SplitPaths).except(c.HandlerWritable))
	if !c.HandlerNetwork {
		describe("handler-network", values.itemsOf("handler-network").except([]string{"false"}))
	}
	return lines
}

// except returns the items whose text is not in texts.
func (v Values) except(texts []string) Values {
	return slices.DeleteFunc(slices.Clone(v), func(item Value) bool { return slices.Contains(texts, item.text) })
}
