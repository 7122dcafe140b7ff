package docs

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/agent/settings"
)

// jobsPattern captures settings with jobs: a block with its further lines, or a single line in quotes.
var jobsPattern = regexp.MustCompile(`(?m)^( *)((?:actions|handlers):.*\n(?:(?: +|-).*\n|\n)*)|` +
	"['`\"]((?:actions|handlers): [[{].*[]}])['`\"]")

// The laptop refuses likely mistakes in jobs. No recipe, example, help text or hint may have one.
func TestApplyAcceptsOurOwnJobs(t *testing.T) {
	tree, count := os.DirFS("../../.."), 0
	all := make(map[string][]byte) // a reader may give all of our jobs to one host
	isOurs := regexp.MustCompile(`^(?:README|docs/|examples/|packaging/|cmd/|handler/|internal/).*\.(?:md|txt|yaml|go)$`)
	err := fs.WalkDir(tree, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !isOurs.MatchString(path) || strings.Contains(path, "test") {
			return err
		}
		text, err := fs.ReadFile(tree, path)
		for _, match := range jobsPattern.FindAllStringSubmatch(string(text), -1) {
			count++
			jobs := []byte(match[1] + match[2] + match[3])
			all[fmt.Sprintf("%s-%d.yaml", path, count)] = jobs
			if err := settings.CheckJobs(path+".yaml", jobs); err != nil {
				t.Errorf("got %v, expected no refusal of:\n%s", err, match[0])
			}
		}
		return err
	})
	if err != nil || count == 0 {
		t.Errorf("found %d jobs (%v), expected some", count, err)
	}
	if err := settings.CheckQueries(all, nil); err != nil {
		t.Errorf("got %v, expected no two jobs for one query", err)
	}
}

func TestRecipesListEachFolderOfTheExample(t *testing.T) {
	t.Chdir(manualFolder)
	entries, err := os.ReadDir("../examples/site")
	if err != nil {
		t.Fatal(err)
	}
	var folders []string
	for _, entry := range entries {
		if entry.IsDir() {
			folders = append(folders, entry.Name())
		}
	}
	compare(t, "folders", firstColumn(t, "guides/recipes.md", "## Folders"), folders)
}
