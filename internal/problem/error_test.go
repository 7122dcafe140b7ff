package problem

import (
	"errors"
	"io"
	"io/fs"
	"testing"
)

func TestErrorfMatchesItsSentinelWithoutPrintingIt(t *testing.T) {
	const want = "cannot read hosts: file does not exist"
	err := Errorf(io.EOF, "cannot read %s: %w", "hosts", fs.ErrNotExist)
	if err.Error() != want || !errors.Is(err, io.EOF) || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %q, want %q that matches both %v and %v", err, want, io.EOF, fs.ErrNotExist)
	}
}
