//go:build !unix

package home

func isMountPoint(string) (bool, error) { return false, nil }
