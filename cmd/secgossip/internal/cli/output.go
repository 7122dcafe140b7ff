package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/host/systemd"
	"github.com/secgossip/secgossip/internal/parse/sanitize"
	"github.com/secgossip/secgossip/internal/problem"
)

// PrintResult prints v as JSON if --json is set, and otherwise calls text.
func (e *Env) PrintResult(v any, text func(w io.Writer)) error {
	if !e.JSON {
		text(e.Stdout)
		return nil
	}
	return e.writeJSON(v, "  ")
}

// writeJSON prints v and a line end. With an empty indent, it prints one line.
func (e *Env) writeJSON(v any, indent string) error {
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetIndent("", indent)
	if err := encoder.Encode(v); err != nil {
		return err
	}
	_, err := e.Stdout.Write(sanitize.EscapeJSON(encoded.Bytes()))
	return err
}

// PrintText prints a line of the text output. It prints nothing if --json is set.
func (e *Env) PrintText(format string, args ...any) {
	if !e.JSON {
		fmt.Fprintf(e.Stdout, format+"\n", args...)
	}
}

// PrintJSON prints v if --json is set. It is for commands that print their text with PrintText.
func (e *Env) PrintJSON(v any) error { return e.PrintResult(v, func(io.Writer) {}) }

// PrintRecord prints one line of a stream: v if --json is set, and otherwise the result of text.
func (e *Env) PrintRecord(v any, text func() string) error {
	if e.JSON {
		return e.writeJSON(v, "")
	}
	_, err := fmt.Fprintln(e.Stdout, text())
	return err
}

// Warn prints a warning on stderr.
func (e *Env) Warn(text string, args ...any) { e.printWarning(e.Hint(text, args...)) }

func (e *Env) printWarning(text string) {
	e.Log().Print(slog.LevelWarn, "secgossip: ", sanitize.HideSecrets(text))
}

// PrintError prints an error message on stderr.
func (e *Env) PrintError(text string) {
	e.Log().Print(slog.LevelError, "secgossip: error: ", term.SafeLines(sanitize.HideSecrets(text)))
}

// Log returns stderr as a log, in which each line has a level.
func (e *Env) Log() logs.Log {
	file, isFile := term.FileOf(e.Stderr)
	return logs.Log{Output: e.Stderr, Format: e.LogFormat, IsJournal: isFile && systemd.IsJournal(file)}
}

// OutputWidth returns the number of columns of the terminal at stdout, or 0 if stdout is not a terminal.
func (e *Env) OutputWidth() int { return term.ColumnsOf(e.Stdout) }

// HasMergedOutput reports whether stdout and stderr lead to the same file or pipe, as after `2>&1`.
func (e *Env) HasMergedOutput() bool {
	var files []fs.FileInfo
	for _, stream := range []io.Writer{e.Stdout, e.Stderr} {
		file, ok := term.FileOf(stream)
		if !ok {
			return false
		}
		info, err := file.Stat()
		if err != nil {
			return false
		}
		files = append(files, info)
	}
	return os.SameFile(files[0], files[1])
}

// WriteNewFile creates a file with the given text. It returns an error if the file exists.
func WriteNewFile(path, text string, mode fs.FileMode) error {
	err := disk.WriteNew(path, []byte(text), mode)
	if errors.Is(err, fs.ErrExist) {
		return problem.New(fmt.Errorf("%w: %s already exists", session.ErrUsage, path),
			"remove it first, or choose another path")
	}
	return err
}
