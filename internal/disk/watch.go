package disk

import "os"

// Watch has f called with the path of each file that Replace, Write, WriteNew and Stage change, right after the
// change. A test that copies the folder in f has it as a crash between two writes leaves it. Call Watch before
// anything is written.
func Watch(f func(path string)) {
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
