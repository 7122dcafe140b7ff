package persist

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

func TestUnchangedContentIsNotWrittenAgain(t *testing.T) {
	folder := Folder{Path: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
	if err := folder.Write("a", []byte("old")); err != nil {
		t.Fatal(err)
	}
	files := NewFiles(folder)
	if err := files.Load("a", 3, func([]byte) error { return nil }); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		content   string
		isWritten bool
	}{{"old", false}, {"new", true}, {"new", false}, {"old", true}} {
		if err := folder.Remove("a"); err != nil { // a write then shows as a new file
			t.Fatal(err)
		}
		if err := files.Save("a", []byte(step.content), nil); err != nil {
			t.Fatal(err)
		}
		if _, err := folder.Read("a", 3); (err == nil) != step.isWritten {
			t.Errorf("reading after saving %q: got %v, want a write: %t", step.content, err, step.isWritten)
		}
	}
}

func TestFailedWriteIsRepeatedWithTheSameContent(t *testing.T) {
	files := NewFiles(Folder{Path: filepath.Join(t.TempDir(), "state"), Logger: slog.New(slog.DiscardHandler)})
	if err := files.Save("a", []byte("new"), nil); err == nil || !files.WriteFailures.Has("a") {
		t.Fatalf("without a folder: got %v and %q, want an error for a", err, files.WriteFailures.List())
	}
	if err := os.Mkdir(files.Folder.Path, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := files.Save("a", []byte("new"), nil); err != nil || files.WriteFailures.Has("a") {
		t.Errorf("with a folder: got %v and %q, want no error", err, files.WriteFailures.List())
	}
	if got, err := files.Folder.Read("a", 3); string(got) != "new" {
		t.Errorf("got %q, %v, want %q", got, err, "new")
	}
}
