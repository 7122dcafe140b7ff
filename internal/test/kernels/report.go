package main

import (
	"fmt"
	"strings"
)

// report is what was seen on one kernel.
type report struct {
	Kernel   string  // as uname -r prints it
	Landlock int     // version of its interface, 0 if there is none
	Demo     outcome // as root
	UserDemo outcome // as an ordinary user
	Escapes  outcome
	// Handlers and Network are the layers that confine handlers under `strict`, and the
	// network process, each with what `secgossip info` says of it.
	Handlers, Network map[string]string
}

// outcome is how a program ended.
type outcome struct {
	Good bool
	Text string // one line
}

// isGood reports whether everything works that must work on every kernel.
func (r report) isGood() bool {
	_, handlers := mechanism(r.Handlers)
	_, network := mechanism(r.Network)
	return r.Demo.Good && r.UserDemo.Good && r.Escapes.Good && handlers && network
}

// mechanism is what keeps a process from files, and whether it does.
func mechanism(layers map[string]string) (text string, enforced bool) {
	text = layers["files"]
	if detail, ok := strings.CutPrefix(text, "enforced: true ("); ok {
		return strings.TrimSuffix(detail, ")"), true
	}
	if text == "" {
		text = "unknown"
	}
	return text, false
}

const tableHead = `| Debian | Linux | Landlock | ` + "`make demo`" + ` as root | as a user | escape tests | handlers are kept from files by | the network process by |
| --- | --- | --- | --- | --- | --- | --- | --- |
`

// row is a line of the table. err is why there is no report.
func (r report) row(of release, err error) string {
	if err != nil {
		return fmt.Sprintf("| %s | | | %s | | | | |\n", of.number, cause(err.Error()))
	}
	abi := "none"
	if r.Landlock > 0 {
		abi = fmt.Sprint("ABI ", r.Landlock)
	}
	handlers, _ := mechanism(r.Handlers)
	network, _ := mechanism(r.Network)
	return fmt.Sprintf("| %s | %s | %s | %s | %s | %s | %s | %s |\n",
		of.number, r.Kernel, abi, r.Demo.Text, r.UserDemo.Text, r.Escapes.Text, handlers, network)
}

// cause is the one line of what a program said that is most likely to say what is wrong.
func cause(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for _, line := range lines {
		if _, problem, found := strings.Cut(line, "error: "); found {
			return problem
		}
	}
	return lines[len(lines)-1]
}

// testCounts counts tests by how they ended.
type testCounts struct{ passed, skipped, failed int }

// count adds what `go test -v` printed, and returns it without what passed.
func (t *testCounts) count(text string) (rest string) {
	for line := range strings.Lines(text) {
		switch word := strings.TrimSpace(line); {
		case strings.HasPrefix(word, "--- PASS"):
			t.passed++
			continue
		case strings.HasPrefix(word, "=== "), word == "PASS":
			continue
		case strings.HasPrefix(line, "--- SKIP"), strings.HasPrefix(word, "--- FAIL"):
			// A part of a test may be about what this kernel does not have, a whole one
			// may not.
			t.failed++
		case strings.HasPrefix(word, "--- SKIP"):
			t.skipped++
		}
		rest += line
	}
	return rest
}

func (t *testCounts) outcome() outcome {
	text := fmt.Sprintf("%d pass", t.passed)
	if t.skipped > 0 {
		text += fmt.Sprintf(", %d do not apply", t.skipped)
	}
	if t.failed > 0 {
		text += fmt.Sprintf(", %d fail", t.failed)
	}
	return outcome{t.passed > 0 && t.failed == 0, text}
}
