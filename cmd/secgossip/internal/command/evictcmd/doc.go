// Package evictcmd has the commands evict, ban and unban, also after a theft.
//
// command.go has the flags that these commands share. The files recovery*.go recover from a theft, and
// recovery_flags.go has their flags.
package evictcmd
