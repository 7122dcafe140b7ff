package disk

import (
	"os"
	"sync/atomic"
)

// reserveStep is the number of additional bytes by which a reserve grows, so that most writes need not extend it.
const reserveStep = 64 << 10

// hasSmallReserves is the setting of UseSmallReserves. It is false outside of tests.
var hasSmallReserves atomic.Bool

// UseSmallReserves is a test hook. Until stop is called, a reserve has only a few zeros, so that a test can start
// thousands of agents without writing gigabytes.
func UseSmallReserves() (stop func()) {
	hasSmallReserves.Store(true)
	return func() { hasSmallReserves.Store(false) }
}

// Reserve appends zeros to a file of the given size, until at least spare bytes follow the offset used. Later writes
// replace the zeros, so they succeed on a full disk, unless the file system copies on write. Reserve returns the new
// size, also with an error.
func Reserve(file *os.File, size, used, spare int64) (int64, error) {
	step := int64(reserveStep)
	if hasSmallReserves.Load() {
		spare, step = 1, 1<<10
	}
	size = max(size, used)
	if size-used >= spare {
		return size, nil
	}
	end := used + spare + step
	if _, err := file.WriteAt(make([]byte, end-size), size); err != nil {
		if info, statErr := file.Stat(); statErr == nil {
			size = info.Size() // WriteAt does not count a partial write
		}
		return size, err
	}
	return end, nil
}

// Erase replaces length bytes at offset with zeros, and syncs the file. If it cannot overwrite them, it cuts the file
// at offset, and returns false. If that fails too, the bytes may reappear.
func Erase(file *os.File, offset int64, length int) (hasKeptSize bool) {
	info, err := file.Stat()
	if err == nil { // a failed write may have ended early
		_, err = file.WriteAt(make([]byte, max(0, min(int64(length), info.Size()-offset))), offset)
	}
	if err != nil {
		_ = file.Truncate(offset)
	}
	_ = file.Sync()
	return err == nil
}
