// Package hostcmd has the commands for one host: agent, info, reload, tags, join, leave and force-leave.
package hostcmd
