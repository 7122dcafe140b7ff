//go:build !unix

package homedir

import (
	"errors"
	"io/fs"
	"os"
)

// OpenTrusted opens a security-relevant file. It checks nothing on this platform, which has no Unix permissions.
func OpenTrusted(path string) (*os.File, error) { return os.Open(path) }

func (Home) OtherOwner() (string, bool) { return "", false }

func checkWritable(string) error { return nil }

// checkOwner checks nothing on this platform.
func checkOwner(string) error { return nil }

// checkTrusted checks nothing on this platform.
func checkTrusted(string, fs.FileInfo, int) error { return nil }

// checkCanReplace checks nothing on this platform. The write itself reports any error.
func checkCanReplace(string) error { return nil }

// SetOwners returns errors.ErrUnsupported, because this platform has no numeric user IDs.
func (StateDir) SetOwners(int, int) error { return errors.ErrUnsupported }

func isMountPoint(string) (bool, error) { return false, nil }
