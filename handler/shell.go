package handler

import (
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/secgossip/secgossip/internal/host/accounts"
)

// maxLine is the maximum length of a command line, in bytes. The parser needs up to 4 KiB of stack per byte
// of a deeply nested line, which makes 64 MiB.
const maxLine = 16 << 10

// program is a file that a command line runs, as found by parsing the line.
type program struct {
	path string
	// isFirst is true if the line begins with the program. No earlier command can then have created the file
	// or changed the directory.
	isFirst bool
	// isDirect is true if the shell executes the file itself. Otherwise the file is an argument of an
	// interpreter or a wrapper, such as python3.
	isDirect bool
	// mayBeData is true for a file that an interpreter reads and that is not executable, such as the input of awk.
	mayBeData bool
}

// commandLineParser finds the programs of a command line without executing anything. It understands quotes,
// assignments, cd and commands that run other commands.
type commandLineParser struct {
	programs  []program
	variables map[string]string // variables whose values are known from earlier assignments
	folder    string            // directory after cd; empty for the run's working directory
	depth     int               // nesting depth of sh -c, eval and trap
	isAction  bool              // the line runs unconfined, so the parser also follows options and subshells
}

// parseCommandPrograms returns the programs that a command line names by path. It returns an error if the line is too
// long or cannot be parsed.
func parseCommandPrograms(line string) ([]program, error) { return parsePrograms(line, false) }

// parseActionPrograms is like parseCommandPrograms, but recognizes more spellings.
func parseActionPrograms(line string) ([]program, error) { return parsePrograms(line, true) }

func parsePrograms(line string, isAction bool) ([]program, error) {
	// Both variables name the run's temporary folder, which is empty when the line begins.
	l := &commandLineParser{variables: map[string]string{"HOME": "~", "TMPDIR": "~"}, isAction: isAction}
	if err := l.parseLine(line); err != nil {
		return nil, err
	}
	return l.programs, nil
}

func (p *commandLineParser) parseLine(line string) error {
	if len(line) > maxLine {
		return fmt.Errorf("a command line of %d bytes; at most %d: write a script", len(line), maxLine)
	}
	// On some systems /bin/sh is bash, which accepts more than POSIX syntax.
	file, err := syntax.NewParser(syntax.Variant(syntax.LangPOSIX)).Parse(strings.NewReader(line), "")
	if err != nil {
		file, err = syntax.NewParser(syntax.Variant(syntax.LangBash)).Parse(strings.NewReader(line), "")
	}
	if err != nil {
		return fmt.Errorf("the shell cannot read it: %w", err)
	}
	var first *syntax.CallExpr
	if len(file.Stmts) > 0 && p.depth == 0 {
		first = firstCall(file.Stmts[0])
	}
	p.addCommandsOf(file, first)
	return nil
}

// addCommandsOf records the programs of all commands below top. first is the command that the line begins with.
func (p *commandLineParser) addCommandsOf(top syntax.Node, first *syntax.CallExpr) {
	syntax.Walk(top, func(node syntax.Node) bool {
		switch node := node.(type) {
		case *syntax.Subshell, *syntax.CmdSubst:
			if p.isAction && node != top {
				folder := p.folder
				p.addCommandsOf(node, first)
				p.folder = folder // a cd ends with its subshell
				return false
			}
		case *syntax.CallExpr:
			p.addCommand(node, node == first)
		case *syntax.ForClause:
			p.addLoopValues(node)
		}
		return true
	})
}

// firstCall returns the command that a statement begins with.
func firstCall(stmt *syntax.Stmt) *syntax.CallExpr {
	for {
		switch cmd := stmt.Cmd.(type) {
		case *syntax.CallExpr:
			return cmd
		case *syntax.BinaryCmd:
			stmt = cmd.X
		default:
			return nil
		}
	}
}

// addCommand records the programs or the assignments of one simple command.
func (p *commandLineParser) addCommand(call *syntax.CallExpr, first bool) {
	if len(call.Args) == 0 {
		for _, assign := range call.Assigns {
			delete(p.variables, assign.Name.Value)
			if assign.Value == nil {
				continue
			}
			if words, ok := p.expandWord(assign.Value); ok {
				p.variables[assign.Name.Value] = strings.Join(words, " ")
			}
		}
		return
	}
	var words []string
	for i, arg := range call.Args {
		found, ok := p.expandWord(arg)
		if !ok && i == 0 {
			return // the program's name is only known at run time
		}
		words = append(words, found...)
	}
	if len(words) == 0 {
		return // an empty variable runs no program
	}
	if p.isAction && words[0] == "cd" {
		words = slices.DeleteFunc(words, isOption)
	}
	if len(words) > 1 && words[0] == "cd" {
		p.folder = filepath.Clean(p.absolutePath(words[1])) // cd removes ".." before it follows links
		return
	}
	p.addPrograms(words, first, true)
}

// addLoopValues records the executable files in the word list of a for loop, because the loop may run them.
func (p *commandLineParser) addLoopValues(loop *syntax.ForClause) {
	iter, ok := loop.Loop.(*syntax.WordIter)
	if !ok {
		return
	}
	delete(p.variables, iter.Name.Value)
	for _, item := range iter.Items {
		words, _ := p.expandWord(item)
		for _, word := range words {
			if isFile(p.absolutePath(word), true) {
				p.addProgramPath(word, false, false)
			}
		}
	}
}

// These commands run a program or a script from their arguments. Interpreters also run files that are not executable.
var (
	wrappers     = strings.Fields("exec command env nohup nice ionice chrt timeout time setsid stdbuf flock xargs find sudo su runuser setpriv chroot unshare busybox watch")
	interpreters = strings.Fields(". source sh ash bash dash ksh zsh perl ruby node php lua awk make")
	shells       = strings.Fields("sh ash bash dash ksh zsh su runuser")
)

// plainWrappers are the wrappers whose own arguments contain no path, so that the first path is the program.
var plainWrappers = strings.Fields("exec nohup nice ionice chrt timeout setsid stdbuf")

// addPrograms records the program of a command. For a wrapper or an interpreter, it also records the program
// in the arguments.
func (p *commandLineParser) addPrograms(words []string, first, direct bool) {
	name := words[0]
	p.addProgramPath(name, first, direct)
	name = path.Base(name)
	if name == "eval" || name == "trap" {
		p.readNested(strings.Join(words[1:], " "))
		return
	}
	reads := slices.Contains(interpreters, name) || strings.HasPrefix(name, "python")
	if !reads && !slices.Contains(wrappers, name) {
		return
	}
	if p.isAction && name != "command" {
		defer func(folder string) { p.folder = folder }(p.folder) // a child process has its own directory
	}
	for i, word := range words[1:] {
		switch {
		case p.isAction && isCommandOption(name, word):
			if rest := slices.DeleteFunc(slices.Clone(words[i+2:]), isOption); len(rest) > 0 {
				p.readNested(rest[0])
			}
			return
		case p.isAction && name == "env" && (words[i] == "-C" || strings.HasPrefix(word, "--chdir=")):
			p.folder = p.absolutePath(strings.TrimPrefix(word, "--chdir="))
		case p.isAction && (name == "sudo" || name == "runuser") && words[i] == "-u": // a user such as git
		case isOption(word) && strings.HasSuffix(word, "c") && slices.Contains(shells, name) && i+2 < len(words):
			p.readNested(words[i+2])
			return
		case isOption(word), strings.Contains(word, "=") && name == "env":
		case !reads && (isFile(p.absolutePath(word), true) || isOnPath(word)):
			p.addPrograms(words[i+1:], false, name == "exec" || name == "command" || name == "env")
			return
		case reads && isFile(p.absolutePath(word), false):
			file := p.absolutePath(word)
			p.programs = append(p.programs, program{path: file, mayBeData: !isFile(file, true)})
			return
		case slices.Contains(plainWrappers, name) && strings.ContainsRune(word, '/'):
			p.addProgramPath(word, false, false) // the program may exist when the line runs
			return
		}
	}
}

func isOption(word string) bool { return strings.HasPrefix(word, "-") && len(word) > 1 }

// isCommandOption reports whether word makes the named program run a later argument as a command line.
func isCommandOption(name, word string) bool {
	hasLetter := isOption(word) && word[1] != '-' && strings.ContainsRune(word, 'c')
	return (hasLetter || word == "--command") && (name == "flock" || slices.Contains(shells, name))
}

// readNested parses a command line that is an argument of sh -c, eval or trap.
func (p *commandLineParser) readNested(line string) {
	p.depth++
	if p.depth <= 4 {
		_ = p.parseLine(line) // the shell reports syntax errors at run time
	}
	p.depth--
}

func (p *commandLineParser) addProgramPath(word string, first, direct bool) {
	if !strings.ContainsRune(word, '/') {
		return // the shell searches the PATH, which has only system folders
	}
	if !first || filepath.IsAbs(word) {
		word = p.absolutePath(word)
	}
	p.programs = append(p.programs, program{path: word, isFirst: first, isDirect: direct})
}

// absolutePath resolves word against the directory of the last cd. The result is relative if that directory
// is only known at run time. A path with ".." stays as written, because the part before ".." may be a symlink.
func (p *commandLineParser) absolutePath(word string) string {
	if !filepath.IsAbs(word) && p.folder != "" {
		word = p.folder + "/" + word
	}
	if strings.Contains(word, "/../") {
		return word
	}
	return filepath.Clean(word)
}

// expandWord expands a word as the shell would. It returns false if the result is only known at run time.
func (p *commandLineParser) expandWord(word *syntax.Word) ([]string, bool) {
	w := wordText{variables: p.variables}
	if !w.expandParts(word.Parts, false) {
		return nil, false
	}
	if w.isPattern {
		if matches, err := p.expandGlob(w.globText.String()); err != nil || len(matches) > 0 {
			return matches, err == nil
		}
	}
	text := w.text.String()
	if lit, ok := word.Parts[0].(*syntax.Lit); ok && strings.HasPrefix(lit.Value, "~") {
		name, rest, _ := strings.Cut(text[1:], "/")
		if account, err := accounts.User(name); err == nil {
			text = account.HomeDir + "/" + rest
		}
	}
	if w.isSplit {
		return strings.Fields(text), true
	}
	return []string{text}, true
}

// expandGlob returns the files that match pattern. To limit the search time, it allows only one wildcard in
// the directory part.
func (p *commandLineParser) expandGlob(pattern string) ([]string, error) {
	if strings.Count(path.Dir(pattern), "*")+strings.Count(path.Dir(pattern),
		"?")+strings.Count(path.Dir(pattern), "[") > 1 {
		return nil, errors.New("too many patterns")
	}
	return filepath.Glob(p.absolutePath(pattern))
}

// maxWord limits the length of an expanded word, in bytes, like PATH_MAX. Otherwise assignments such as
// A=$A$A could grow a word exponentially.
const maxWord = 4096

// wordText accumulates the expansion of one word.
type wordText struct {
	variables map[string]string
	text      strings.Builder
	globText  strings.Builder // text as a glob pattern, with quoted characters escaped
	isPattern bool            // the word has an unquoted *, ? or [
	isSplit   bool            // the word has an unquoted variable, so the shell splits it
}

// expandParts appends the expansion of parts. It returns false if a part is only known at run time, or the word gets
// too long.
func (w *wordText) expandParts(parts []syntax.WordPart, quoted bool) bool {
	for _, part := range parts {
		switch part := part.(type) {
		case *syntax.Lit:
			w.addLiteral(part.Value, quoted)
		case *syntax.SglQuoted:
			if part.Dollar {
				return false
			}
			w.addQuoted(part.Value)
		case *syntax.DblQuoted:
			if !w.expandParts(part.Parts, true) {
				return false
			}
		case *syntax.ParamExp:
			text, known := w.variables[part.Param.Value]
			if !known || part.Excl || part.Length || part.Width || part.Index != nil ||
				part.Slice != nil || part.Repl != nil || part.Exp != nil {
				return false
			}
			w.addQuoted(text)
			w.isSplit = w.isSplit || !quoted
		default:
			return false
		}
		if w.text.Len() > maxWord {
			return false
		}
	}
	return true
}

// addLiteral appends text in which a backslash escapes the next character.
func (w *wordText) addLiteral(text string, quoted bool) {
	for i := 0; i < len(text); i++ {
		c := text[i : i+1]
		switch {
		case c == `\` && i+1 < len(text) && (!quoted || strings.Contains("$`\"\\\n", text[i+1:i+2])):
			i++
			if text[i] != '\n' {
				w.addQuoted(text[i : i+1])
			}
		case !quoted && strings.Contains("*?[", c):
			w.isPattern = true
			w.text.WriteString(c)
			w.globText.WriteString(c)
		default:
			w.addQuoted(c)
		}
	}
}

// addQuoted appends text in which no character is special.
func (w *wordText) addQuoted(text string) {
	w.text.WriteString(text)
	for i := range len(text) {
		if strings.Contains(`*?[\`, text[i:i+1]) {
			w.globText.WriteByte('\\')
		}
		w.globText.WriteByte(text[i])
	}
}
