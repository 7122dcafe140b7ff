// Package manual tests the commands of the manual by running them unchanged on hosts of package machine.
//
// A code block that begins with
//
//	```sh web-1 web-2
//
// runs on the named hosts. If a text block follows it directly, that block is the expected output. Blocks for
// terminal-1, terminal-2 and so on all run on one host.
//
// Each block that changes something is pasted twice. If it begins with a call of secgossip and has more lines, it also
// runs once with that call failing. These mistakes must lose nothing and stop no agent.
//
// A recipe that needs no systemd also runs in plain bash, with the real programs and only on the files of its test.
// The tests whose names begin with TestDocker need a real Docker engine, so only `make docker` runs them.
package manual
