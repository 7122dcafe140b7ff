// Package setupcmd has the commands that create a home: init, invite, enroll, backup and restore.
package setupcmd
