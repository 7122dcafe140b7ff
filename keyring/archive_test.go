package keyring

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"

	"filippo.io/age"
)

// An archive is an ordinary age file.
func TestArchivesOpenWithAge(t *testing.T) {
	l := newTestPassphrase(t, "correct horse")
	identity, err := age.NewScryptIdentity("correct horse")
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{1, maxPlaintext, maxPlaintext + 1, 3*maxPlaintext - 1} {
		plaintext := bytes.Repeat([]byte("x"), size)
		raw, err := l.SealArchive(plaintext)
		if err != nil {
			t.Fatal(err)
		}
		theirs, err := age.Decrypt(bytes.NewReader(raw), identity)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(theirs); err != nil || !bytes.Equal(got, plaintext) {
			t.Errorf("%d bytes: age read %d (%v)", size, len(got), err)
		}
		if got, err := l.OpenArchive(bytes.NewReader(raw)); err != nil || !bytes.Equal(got, plaintext) {
			t.Errorf("%d bytes: %d came back (%v)", size, len(got), err)
		}
		if got, err := l.OpenArchive(bytes.NewReader(raw[:len(raw)-1])); !errors.Is(err, ErrDamaged) || got != nil {
			t.Errorf("%d bytes, truncated: got %d (%v)", size, len(got), err)
		}
		if got, err := newTestPassphrase(t, "incorrect horse").OpenArchive(bytes.NewReader(raw)); !errors.Is(err, ErrWrongKey) || got != nil {
			t.Errorf("with another passphrase: got %d (%v)", len(got), err)
		}
	}
	for _, size := range []int{0, MaxArchive + 1} {
		if _, err := l.SealArchive(make([]byte, size)); !errors.Is(err, ErrSize) {
			t.Errorf("%d bytes: got %v", size, err)
		}
	}
}

func TestOversizedFilesAreRefusedWithTheirLimit(t *testing.T) {
	l := newTestPassphrase(t, "correct horse")
	_, archiveErr := l.OpenArchive(bytes.NewReader(make([]byte, MaxArchive+2<<20)))
	_, fileErr := l.Open(bytes.NewReader(make([]byte, maxFileSize+1)))
	for want, err := range map[string]error{
		"too large: the limit is 64 MiB":                             archiveErr,
		fmt.Sprintf("too large: the limit is %d bytes", maxFileSize): fileErr,
	} {
		if !errors.Is(err, ErrTooLarge) || err.Error() != want {
			t.Errorf("got %v, want ErrTooLarge as %q", err, want)
		}
	}
}
