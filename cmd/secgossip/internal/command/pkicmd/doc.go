// Package pkicmd has the commands pki and agents.
package pkicmd
