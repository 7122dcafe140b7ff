package sandbox

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/secgossip/secgossip/internal/problem"
)

// shebangSize is the number of bytes that the kernel reads to decide how to run a file (BINPRM_BUF_SIZE).
const shebangSize = 256

var (
	errNotProgram = errors.New("neither an ELF file nor a script")
	errCRLF       = errors.New(`its lines end in \r\n, and \r counts as text`)
)

// Shell is the interpreter for command lines and for scripts without a #! line.
const Shell = "/bin/sh"

// shebang holds the interpreter of a script, from its #! line or Shell.
type shebang struct {
	interpreter string // absolute path, as written
	argument    string // rest of the line, as one argument; may be empty
}

// parseShebang parses the first bytes of a program. It returns nil for an ELF file. It parses a #! line like
// the kernel (fs/binfmt_script.c), but returns an error for a line that the kernel would truncate and for a
// relative interpreter path.
func parseShebang(start []byte) (*shebang, error) {
	start = start[:min(len(start), shebangSize)]
	if bytes.HasPrefix(start, []byte("\x7fELF")) {
		return nil, nil
	}
	for _, mark := range []string{"\xef\xbb\xbf", "\xff\xfe", "\xfe\xff"} {
		if bytes.HasPrefix(start, []byte(mark)) {
			return nil, problem.WithFix(errors.New("it begins with a byte-order mark, which hides its first line"),
				"save it as UTF-8 without one")
		}
	}
	rest, ok := bytes.CutPrefix(start, []byte("#!"))
	line, _, ended := bytes.Cut(rest, []byte("\n"))
	switch {
	case len(start) == 0:
		return nil, errors.New("the file is empty")
	case bytes.HasSuffix(line, []byte("\r")):
		return nil, errCRLF
	case !ok && bytes.IndexByte(start, 0) >= 0:
		return nil, errNotProgram
	case !ok:
		return &shebang{interpreter: Shell}, nil
	case !ended && len(start) >= shebangSize:
		return nil, fmt.Errorf("its first line is longer than %d bytes", shebangSize)
	}
	text := strings.Trim(string(line), " \t")
	if strings.ContainsRune(text, 0) || !utf8.ValidString(text) {
		return nil, errNotProgram
	}
	s := &shebang{interpreter: text}
	if i := strings.IndexAny(text, " \t"); i >= 0 {
		s.interpreter, s.argument = text[:i], strings.TrimLeft(text[i:], " \t")
	}
	if !filepath.IsAbs(s.interpreter) {
		return nil, fmt.Errorf("interpreter %q is not an absolute path", s.interpreter)
	}
	return s, nil
}

// arguments returns the arguments with which the kernel would start the interpreter of script.
func (s *shebang) arguments(script string) []string {
	if s.argument == "" {
		return []string{s.interpreter, script}
	}
	return []string{s.interpreter, s.argument, script}
}

// envLookupName returns NAME for a line "#!/usr/bin/env NAME", and false for every other line.
func (s *shebang) envLookupName() (string, bool) {
	plain := s.argument != "" && s.argument[0] != '-' && !strings.ContainsAny(s.argument, " \t=/")
	return s.argument, plain && filepath.Base(s.interpreter) == "env"
}
