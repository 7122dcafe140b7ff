//go:build !unix

package home

import (
	"io/fs"
	"os"
)

// OpenTrusted opens a file that decides what this host does. Here it checks
// nothing: this system's permissions are not those that the check knows.
func OpenTrusted(path string) (*os.File, error) { return os.Open(path) }

func (Home) OtherOwner() (string, bool) { return "", false }

func checkWritable(string) error { return nil }

// checkOurs checks nothing here either.
func checkOwner(string) error { return nil }

// checkTrusted checks nothing here either.
func checkTrusted(string, fs.FileInfo, int) error { return nil }

// mayReplace leaves it to the attempt.
func checkCanReplace(string) error { return nil }
