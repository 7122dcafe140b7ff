//go:build !linux

package main

// discardInput does nothing on this platform.
func discardInput(int) {}
