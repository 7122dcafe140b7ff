//go:build !linux

package main

const guestName = "secgossip-kernels-guest"

// Process 1 of the virtual machine runs Linux.
func runInit()      {}
func runGuest() int { return 1 }
