package cmdline

// Variable passes a command line to a shell. Each local user could read an argument, and `pgrep -f` in the line would
// always match the shell.
const Variable = "SECGOSSIP_COMMAND"

// EvalVariable is the argument of `sh -c` that runs the line in Variable.
const EvalVariable = `eval "$` + Variable + `"`

// FormatVariable returns the entry of the environment for EvalVariable. The shell runs prelude and then line. prelude
// must have no line end, so that errors show the operator's line numbers.
func FormatVariable(prelude, line string) string {
	return Variable + "=unset " + Variable + "; " + prelude + AddExec(line)
}
