package problem

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"testing"
)

func TestInlineFixIsInTheTextAndApartFromIt(t *testing.T) {
	const path = "/a b; fix: c"
	base := fmt.Errorf("%q: %w", path, fs.ErrPermission)
	for _, test := range []struct {
		err        error
		text, hint string
	}{
		{base, "", ""},
		{WithCommand(base, "chmod 600 {1}", path), "; run: chmod 600 '/a b; fix: c'", "`chmod 600 '/a b; fix: c'`"},
		{WithFix(base, "{}, and wait", Here("sync")), "; fix: sync, and wait", "`sync`, and wait"},
		{WithFix(base, "wait, or run {}", Here("sync")), "; fix: wait, or run: sync", "wait, or run `sync`"},
		{WithFix(base, "run {} twice", Here("sync")), "; fix: run `sync` twice", "run `sync` twice"},
	} {
		wrapped := fmt.Errorf("handler: %w", test.err)
		want := "handler: " + base.Error() + test.text
		if wrapped.Error() != want || !errors.Is(wrapped, fs.ErrPermission) {
			t.Errorf("got %q, want %q with its cause", wrapped, want)
		}
		if description, fix := Split(wrapped); description != "handler: "+base.Error() || fix.Fix.String() != test.hint {
			t.Errorf("got %q and %q, want the text without %q", description, fix.Fix.String(), test.hint)
		}
	}
}

func TestEachJoinedErrorHasItsOwnFixAndSetting(t *testing.T) {
	first, second := WithCommand(errors.New("a"), "ls"), InSetting("b", WithCommand(errors.New("b"), "id"))
	third := fmt.Errorf("%w\n%w", errors.New("c"), errors.New("d"))
	var got []string
	for _, err := range List(New(errors.Join(first, errors.Join(second, third)), "for all")) {
		text, inline := Split(err)
		got = append(got, text+"|"+inline.Fix.String()+"|"+SettingOf(err))
	}
	if want := []string{"a|`ls`|", "b|`id`|b", "c\nd||"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
