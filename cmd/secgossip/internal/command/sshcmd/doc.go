// Package sshcmd has the commands that change many hosts by ssh: install and apply.
package sshcmd
