package members

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

// newTestTags returns a TagStore that saves to folder and counts its announcements in announcements.
func newTestTags(folder string, settings map[string]string, announcements *int) *TagStore {
	return NewTagStore(TagStoreConfig{
		Settings: settings, State: persist.Folder{Path: folder, Logger: slog.New(slog.DiscardHandler)}, Logger: slog.New(slog.DiscardHandler),
		Announcer: announcerFunc(func(time.Duration) error { *announcements++; return nil }),
	})
}

func TestClientChangesSurviveNewSettings(t *testing.T) {
	announcements, folder := 0, t.TempDir()
	o := newTestTags(folder, map[string]string{"role": "db", "zone": "1"}, &announcements)
	if _, err := o.Update(map[string]string{"role": "web"}, []string{"zone"}); err != nil {
		t.Fatal(err)
	}
	settings := map[string]string{"role": "db", "zone": "2", "rack": "3"}
	if err := o.SetSettings(settings); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"role": "web", "rack": "3"}
	if got := o.CurrentTags(); !maps.Equal(got, want) || announcements != 2 {
		t.Errorf("got %v, want %v; %d announcements, want 2", got, want, announcements)
	}
	o = newTestTags(folder, settings, &announcements)
	if err := o.Load(); err != nil {
		t.Fatal(err)
	}
	if got := o.CurrentTags(); !maps.Equal(got, want) {
		t.Errorf("after a restart: got %v, want %v", got, want)
	}
	// Setting a deleted tag restores it.
	got, err := o.Update(map[string]string{"zone": "9"}, []string{"role"})
	if want := map[string]string{"zone": "9", "rack": "3"}; err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

func TestChangesOutsideTheirLimitsChangeNothing(t *testing.T) {
	announcements, settings := 0, map[string]string{"role": "db"}
	o := newTestTags(t.TempDir(), settings, &announcements)
	long := strings.Repeat("v", MaxTagsSize/2)
	for name, change := range map[string]tagChanges{
		"both":              {Set: map[string]string{"a": "1"}, Deleted: []string{"a"}},
		"no name":           {Set: map[string]string{"": "1"}},
		"bell":              {Set: map[string]string{"a": "\a"}},
		"too large":         {Set: map[string]string{"a": long, "b": long, "c": long}},
		"no name to delete": {Deleted: []string{""}},
	} {
		if tags, err := o.Update(change.Set, change.Deleted); !errors.Is(err, ErrTags) {
			t.Errorf("%s: got %v, %v", name, tags, err)
		}
	}
	if got := o.CurrentTags(); !maps.Equal(got, settings) || announcements != 0 {
		t.Errorf("got %v; %d announcements", got, announcements)
	}
}

func TestChangesThatNoLongerFitTheSettingsAreDropped(t *testing.T) {
	announcements, folder, long := 0, t.TempDir(), strings.Repeat("v", MaxTagsSize/2)
	if _, err := newTestTags(folder, nil, &announcements).Update(map[string]string{"a": long}, nil); err != nil {
		t.Fatal(err)
	}
	settings := map[string]string{"b": long}
	o := newTestTags(folder, settings, &announcements)
	if err := o.Load(); err != nil {
		t.Fatal(err)
	}
	if got := o.CurrentTags(); !maps.Equal(got, settings) {
		t.Errorf("got %v, want those of the settings", got)
	}
}

// The tags of the settings and of clients may each fit the limit, but not together.
func TestTagsOfSettingsAndClientsShareOneLimit(t *testing.T) {
	announcements, long := 0, strings.Repeat("v", MaxTagsSize/2)
	o := newTestTags(t.TempDir(), map[string]string{"a": long}, &announcements)
	if _, err := o.Update(map[string]string{"b": long}, nil); !errors.Is(err, ErrTags) {
		t.Errorf("by a client: got %v, want ErrRefused", err)
	}
	if _, err := o.Update(map[string]string{"b": "short"}, nil); err != nil {
		t.Fatal(err)
	}
	if err := o.SetSettings(map[string]string{"a": long, "c": long[:MaxTagsSize/2-14]}); !errors.Is(err, ErrTags) {
		t.Errorf("by the settings: got %v, want ErrRefused", err)
	}
	if got, want := o.CurrentTags(), map[string]string{"a": long, "b": "short"}; !maps.Equal(got, want) || announcements != 1 {
		t.Errorf("got %d tags, want %d; %d announcements, want 1", len(got), len(want), announcements)
	}
}

// Modifying a map that was passed in or returned does not change the tags.
func TestTagsAreCopiedFromAndToCallers(t *testing.T) {
	announcements, settings := 0, map[string]string{"role": "db"}
	o := newTestTags("", nil, &announcements)
	if err := o.SetSettings(settings); err != nil {
		t.Fatal(err)
	}
	settings["role"] = "changed"
	got, err := o.Update(map[string]string{"zone": "1"}, nil)
	if want := map[string]string{"role": "db", "zone": "1"}; err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	got["zone"] = "changed"
	if got := o.CurrentTags()["zone"]; got != "1" {
		t.Errorf("the tag is %q, want 1", got)
	}
}

// A file with invalid changes is renamed and not applied.
func TestInvalidTagsFileIsPutAside(t *testing.T) {
	announcements, folder := 0, t.TempDir()
	state := newTestTags(folder, nil, &announcements).config.State
	body, err := cose.Marshal(tagChanges{Deleted: []string{""}})
	if err == nil {
		err = state.Write(OwnTagsFile, body)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := newTestTags(folder, nil, &announcements).Load(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(state.File(OwnTagsFile) + ".bad"); err != nil {
		t.Errorf("the file is not put aside: %v", err)
	}
}

// A change waits for seconds if no member is reachable. Later changes do not queue behind that wait.
func TestChangesDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		announcements := 0
		o := newTestTags("", nil, &announcements)
		o.config.Announcer = announcerFunc(func(wait time.Duration) error { time.Sleep(wait); return nil })
		begun := time.Now()
		first := make(chan struct{})
		go func() {
			defer close(first)
			_, _ = o.Update(map[string]string{"a": "1"}, nil)
		}()
		time.Sleep(time.Second)
		if !o.mu.TryLock() {
			t.Fatal("the first change holds the lock while it waits")
		}
		o.mu.Unlock()
		got, err := o.Update(map[string]string{"b": "2"}, nil)
		if want := map[string]string{"a": "1", "b": "2"}; err != nil || !maps.Equal(got, want) {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
		if took := time.Since(begun); took != tagsAnnounceTimeout+time.Second {
			t.Errorf("both took %v, want %v", took, tagsAnnounceTimeout+time.Second)
		}
		<-first
	})
}

func TestABadTagIsNamedOnce(t *testing.T) {
	announcements := 0
	_, err := newTestTags("", nil, &announcements).Update(map[string]string{"role": strings.Repeat("x", MaxTagsSize)}, nil)
	if want := `tags refused: tags take 4105 bytes in total; the limit is 4096`; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

// Each deployment sets a tag with a new name, and deletes the tag of the deployment before.
func TestTagsCanBeDeletedWithoutLimit(t *testing.T) {
	announcements := 0
	o := newTestTags(t.TempDir(), map[string]string{"role": "web"}, &announcements)
	for i := range 300 {
		if _, err := o.Update(map[string]string{fmt.Sprintf("build-%d", i+1): "1"}, []string{fmt.Sprintf("build-%d", i)}); err != nil {
			t.Fatalf("deployment %d: %v", i, err)
		}
	}
	if _, err := o.Update(nil, []string{""}); !errors.Is(err, ErrTags) {
		t.Errorf("deleting a tag without a name: got %v, want %v", err, ErrTags)
	}
}

func TestTagWithTheValueOfTheSettingsFollowsThemAgain(t *testing.T) {
	role := func(value string) map[string]string { return map[string]string{"role": value} }
	for value, want := range map[string]string{"web": "db", "other": "other"} {
		changes := tagChanges{Set: role("canary")}.withChanges(role("web"), role(value), nil)
		if got := changes.applyOver(role("db"))["role"]; got != want {
			t.Errorf("after setting %q: got %q, want %q", value, got, want)
		}
	}
}
