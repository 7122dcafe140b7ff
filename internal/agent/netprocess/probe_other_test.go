//go:build !linux

package netprocess

func probe() {}
