//go:build !linux

package lab

import "syscall"

// processGroupAttr returns nil, because agents with handlers do not start on this system.
func processGroupAttr() *syscall.SysProcAttr { return nil }
