//go:build (!unix && !windows) || aix || solaris

package homedir

import "os"

// Lock only opens the home, because this platform has no flock. Two agents with the same home are not detected.
func (h Home) Lock() (*os.File, error) { return os.Open(string(h)) }

// lockFolder only opens the folder, because this platform has no flock.
func lockFolder(path string) (*os.File, error) { return os.Open(path) }
