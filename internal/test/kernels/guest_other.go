//go:build !linux

package main

const guestName = "secgossip-kernels-guest"

// The guest functions are stubs, because the virtual machine always runs Linux.
func runInit()      {}
func runGuest() int { return 1 }
