package textfile

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

// linesOf reads all lines, and returns "!" for each invalid or overlong line.
func linesOf(t testing.TB, from io.Reader, most int) (all []string) {
	lines := NewLineReader(from, most)
	for {
		line, err := lines.Next()
		switch {
		case err == io.EOF:
			return all
		case errors.Is(err, ErrEncoding), errors.Is(err, ErrLineTooLong):
			line = []byte("!")
		case err != nil:
			t.Fatal(err)
		}
		all = append(all, string(line))
		if lines.Number != len(all) {
			t.Fatalf("line %d is counted as %d", len(all), lines.Number)
		}
	}
}

func TestLinesAreTheSameHoweverTextWasSaved(t *testing.T) {
	for text, want := range map[string]string{
		"":                                  "",
		"\n":                                "|",
		"deploy v1\nrestart":                "deploy v1|restart|",
		"deploy v1\r\nrestart\r\n":          "deploy v1|restart|",
		"deploy v1\rrestart\r":              "deploy v1|restart|",
		"a\n\nb\n":                          "a||b|",
		"größe\n🔑\n":                        "größe|🔑|",
		"joined\n\uFEFFfiles\n":             "joined|files|",
		strings.Repeat("a", 99) + "\nshort": "!|short|",
	} {
		for how, raw := range encodings(text) {
			var got string
			for _, line := range linesOf(t, iotest.OneByteReader(bytes.NewReader(raw)), 50) {
				got += line + "|"
			}
			if got != want {
				t.Errorf("%q as %s: got %q, want %q", text, how, got, want)
			}
		}
	}
}

// Next must not wait for more input after a line, because the writer may be waiting for the result.
func TestLineIsReadAsSoonAsItHasEnded(t *testing.T) {
	in, out := io.Pipe()
	defer out.Close()
	lines := NewLineReader(in, 50)
	for _, text := range []string{"\n", "deploy\n", "größe\r", "\nrestart\r"} {
		go io.WriteString(out, text)
		if got, err := lines.Next(); err != nil || string(got) != strings.TrimSpace(text) {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}

func FuzzLinesAreThoseOfTheWholeText(f *testing.F) {
	for _, raw := range encodings("deploy v1\r\n\n größe \r🔑") {
		f.Add(raw)
	}
	f.Add([]byte("o\x00n\x00\n\x00"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		lines := linesOf(t, bytes.NewReader(raw), 1<<20)
		whole, err := Decode(raw)
		if bad := strings.Contains(strings.Join(lines, ""), "!"); err != nil {
			if !bad {
				t.Errorf("got %q, but it is %v", lines, err)
			}
			return
		}
		want := strings.Split(string(whole), "\n")
		if want[len(want)-1] == "" {
			want = want[:len(want)-1]
		}
		if strings.Join(lines, "\n") != strings.Join(want, "\n") || len(lines) != len(want) {
			t.Errorf("got %q, want %q", lines, want)
		}
	})
}
