// Package manual tests the commands of the manual by running them unchanged on hosts of package machine.
//
// A code block that begins with
//
//	```sh web-1 web-2
//
// runs on the named hosts. If a text block follows it directly, that block is the expected output. Blocks for
// terminal-1, terminal-2 and so on all run on one host.
package manual
