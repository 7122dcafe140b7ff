package main

import (
	"fmt"
	"strings"
)

// report holds the test results for one kernel.
type report struct {
	Kernel   string  // output of uname -r
	Landlock int     // Landlock ABI version; 0 if unsupported
	Demo     outcome // result of the demo as root
	UserDemo outcome // result of the demo as an unprivileged user
	Escapes  outcome
	// Handlers and Network hold the text from `secgossip info` for each confinement layer of `strict`
	// handlers and of the network process.
	Handlers, Network map[string]string
}

// outcome is the result of a test program.
type outcome struct {
	HasPassed bool
	Text      string // one-line summary
}

// isGood reports whether all checks passed that must pass on every kernel.
func (r report) isGood() bool {
	_, handlers := fileAccessMechanism(r.Handlers)
	_, network := fileAccessMechanism(r.Network)
	return r.Demo.HasPassed && r.UserDemo.HasPassed && r.Escapes.HasPassed && handlers && network
}

// fileAccessMechanism returns the mechanism that restricts the file access of a process, and whether it is enforced.
func fileAccessMechanism(layers map[string]string) (text string, enforced bool) {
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

// row returns the table row for a release. If err is not nil, the row shows the error instead of the report.
func (r report) row(of release, err error) string {
	if err != nil {
		return fmt.Sprintf("| %s | | | %s | | | | |\n", of.number, extractFailureLine(err.Error()))
	}
	abi := "none"
	if r.Landlock > 0 {
		abi = fmt.Sprint("ABI ", r.Landlock)
	}
	handlers, _ := fileAccessMechanism(r.Handlers)
	network, _ := fileAccessMechanism(r.Network)
	return fmt.Sprintf("| %s | %s | %s | %s | %s | %s | %s | %s |\n",
		of.number, r.Kernel, abi, r.Demo.Text, r.UserDemo.Text, r.Escapes.Text, handlers, network)
}

// extractFailureLine returns the line of a program's output that most likely describes the failure.
func extractFailureLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for _, line := range lines {
		if _, problem, found := strings.Cut(line, "error: "); found {
			return problem
		}
	}
	return lines[len(lines)-1]
}

// testCounts counts tests by result.
type testCounts struct{ passCount, skipCount, failCount int }

// addTestOutput adds the results in the output of `go test -v`, and returns the output without the lines of passed
// tests.
func (t *testCounts) addTestOutput(text string) (rest string) {
	for line := range strings.Lines(text) {
		switch word := strings.TrimSpace(line); {
		case strings.HasPrefix(word, "--- PASS"):
			t.passCount++
			continue
		case strings.HasPrefix(word, "=== "), word == "PASS":
			continue
		case strings.HasPrefix(line, "--- SKIP"), strings.HasPrefix(word, "--- FAIL"):
			// A subtest may be skipped because the kernel lacks a feature. A skipped top-level test counts as
			// a failure.
			t.failCount++
		case strings.HasPrefix(word, "--- SKIP"):
			t.skipCount++
		}
		rest += line
	}
	return rest
}

func (t *testCounts) outcome() outcome {
	text := fmt.Sprintf("%d pass", t.passCount)
	if t.skipCount > 0 {
		text += fmt.Sprintf(", %d do not apply", t.skipCount)
	}
	if t.failCount > 0 {
		text += fmt.Sprintf(", %d fail", t.failCount)
	}
	return outcome{t.passCount > 0 && t.failCount == 0, text}
}
