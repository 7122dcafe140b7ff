//go:build !linux

package network

func probe() {}
