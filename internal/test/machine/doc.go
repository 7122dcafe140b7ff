// Package machine runs lightweight hosts for tests. Each [Machine] has its own systemd and is connected to a
// network of package lab. Tests use machines to run the unit file of packaging/ and the commands of the
// manual as an operator would.
//
// A [Guest] is a virtual machine, for tests that need another kernel or a real power cut.
package machine
