//go:build !unix

package homedir

func isMountPoint(string) (bool, error) { return false, nil }
