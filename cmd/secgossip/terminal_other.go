//go:build !linux && !darwin && !windows

package main

// discardInput does nothing on this platform.
func discardInput(int) {}

// enableEscapes does nothing, because all terminals of this platform interpret escape sequences.
func enableEscapes() {}
