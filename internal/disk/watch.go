package disk

import "os"

// SetWriteHook is a test hook that calls f after each sync or rename by Replace, Write, WriteNew and Stage. f
// receives the path, and can copy the folder to capture the state after a crash between two writes. Call
// Watch before any file is written.
func SetWriteHook(f func(path string)) {
	unwatched := defaultFileOps
	defaultFileOps.sync = func(file *os.File) error {
		err := unwatched.sync(file)
		f(file.Name())
		return err
	}
	defaultFileOps.rename = func(from, to string) error {
		err := unwatched.rename(from, to)
		f(to)
		return err
	}
}
