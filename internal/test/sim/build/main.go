// Command build compiles the simulator. It passes changed copies of some files of the standard library and the product
// to `go build -overlay`, and changes no original. Run it in the root of the source tree:
//
//	go run ./internal/test/sim/build bin/sim
//
// The result is the program bin/sim/simulator. With the flag -marks, that program records the code that it reaches.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const module = "github.com/secgossip/secgossip"

func main() {
	log.SetFlags(0)
	hasMarks := flag.Bool("marks", false, "record the code that each run reaches, for the simulator's flag -choose")
	flag.Parse()
	if flag.NArg() != 1 {
		log.Fatal("usage: build [-marks] FOLDER")
	}
	if err := compileSimulator(flag.Arg(0), *hasMarks); err != nil {
		log.Fatal("cannot build the simulator: ", err)
	}
}

func compileSimulator(folder string, hasMarks bool) error {
	folder, err := filepath.Abs(folder)
	if err != nil {
		return err
	}
	root, err := linkGoRoot(folder)
	if err != nil {
		return err
	}
	o := &overlay{goRoot: root, texts: make(map[string]string)}
	if err := o.applyEdits(); err != nil {
		return err
	}
	if hasMarks {
		if err := o.markBlocks(); err != nil {
			return err
		}
	}
	list, err := o.writeFiles(folder)
	if err != nil {
		return err
	}
	build := exec.Command(filepath.Join(root, "bin", "go"),
		"build", "-overlay", list, "-ldflags=-w", "-o", filepath.Join(folder, "simulator"), "./cmd/secgossip")
	build.Env = append(os.Environ(), "GOROOT="+root, "GOTOOLCHAIN=local", "CGO_ENABLED=0")
	build.Stderr = os.Stderr
	return build.Run()
}

// linkGoRoot returns a symbolic link to the Go installation. GOTOOLCHAIN installs Go in the module cache, and the go
// command refuses an overlay for a path in that cache.
func linkGoRoot(folder string) (string, error) {
	out, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", err
	}
	// The go command ignores folders whose names begin with an underscore.
	link := filepath.Join(folder, "_go")
	if err := os.Remove(link); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return link, errors.Join(os.MkdirAll(folder, 0o755), os.Symlink(strings.TrimSpace(string(out)), link))
}

// writeFiles stores the changed files in a folder, and returns the path of their list.
func (o *overlay) writeFiles(folder string) (string, error) {
	replace := make(map[string]string)
	for path, text := range o.texts {
		replace[path] = ""
		if text == "" {
			continue
		}
		name := strings.ReplaceAll(strings.TrimPrefix(path, o.goRoot+"/"), "/", "-") + ".txt"
		replace[path] = filepath.Join(folder, name)
		if err := os.WriteFile(replace[path], []byte(text), 0o644); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(struct{ Replace map[string]string }{replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(folder, "overlay.json")
	return path, os.WriteFile(path, list, 0o644)
}
