package main

import (
	"archive/tar"
	"bytes"
	"strings"
	"testing"
)

func TestImageIsAsTheKernelReadsIt(t *testing.T) {
	var got bytes.Buffer
	image := &cpio{output: &got}
	for _, file := range []struct {
		tar.Header
		content string
	}{
		{tar.Header{Typeflag: tar.TypeReg, Name: "./bin/id", Mode: 0o4755, Uid: 1, Gid: 10}, "12345"},
		{tar.Header{Typeflag: tar.TypeSymlink, Name: "./lib/x", Mode: 0o777, Linkname: "y"}, ""},
		{tar.Header{Typeflag: tar.TypeSymlink, Name: "./bin", Linkname: "usr/bin"}, ""},
		{tar.Header{Typeflag: tar.TypeReg, Name: "./usr/share/doc/x"}, ""},
		{tar.Header{Typeflag: tar.TypeReg, Name: "./usr/share/base-passwd/passwd.master", Mode: 0o644}, "root"},
	} {
		file.Size = int64(len(file.content))
		if err := addPackaged(image, &file.Header, strings.NewReader(file.content)); err != nil {
			t.Fatal(err)
		}
	}
	if err := image.end(); err != nil {
		t.Fatal(err)
	}
	const none = "00000000"
	// Each name and each content is padded to a multiple of four bytes.
	want := "070701" + none + "000089ed" + "00000001" + "0000000a" + "00000001" + none + "00000005" + none + none + none + none + "0000000b" + none + "usr/bin/id\x00\x00\x00\x00" + "12345\x00\x00\x00" +
		"070701" + none + "0000a1a4" + none + none + "00000001" + none + "00000001" + none + none + none + none + "0000000a" + none + "usr/lib/x\x00" + "y\x00\x00\x00" +
		"070701" + none + "000081a4" + none + none + "00000001" + none + "00000004" + none + none + none + none + "0000000b" + none + "etc/passwd\x00\x00\x00\x00" + "root" +
		"070701" + none + none + none + none + "00000001" + none + none + none + none + none + none + "0000000b" + none + "TRAILER!!!\x00\x00\x00\x00"
	if got.String() != want {
		t.Errorf("got  %q\nwant %q", got.String(), want)
	}
}

func TestKernelIsGoodOnlyIfAllChecksPass(t *testing.T) {
	holds := map[string]string{"files": "enforced: true (Landlock)"}
	good := report{Demo: outcome{HasPassed: true}, UserDemo: outcome{HasPassed: true}, Escapes: outcome{HasPassed: true}, Handlers: holds, Network: holds}
	if !good.isGood() {
		t.Error("one where everything holds is not good")
	}
	for name, spoil := range map[string]func(*report){
		"demo":     func(r *report) { r.Demo.HasPassed = false },
		"user":     func(r *report) { r.UserDemo.HasPassed = false },
		"escapes":  func(r *report) { r.Escapes.HasPassed = false },
		"handlers": func(r *report) { r.Handlers = nil },
		"network":  func(r *report) { r.Network = map[string]string{"files": "enforced: false (none)"} },
	} {
		bad := good
		spoil(&bad)
		if bad.isGood() {
			t.Errorf("%s: one that fails is good", name)
		}
	}
}

func TestKernelsAreChosenByTheirRelease(t *testing.T) {
	if all, err := selectReleases(nil); err != nil || len(all) != len(releases) {
		t.Errorf("nothing chosen: got %v, %v, want all", all, err)
	}
	if got, err := selectReleases([]string{"12"}); err != nil || len(got) != 1 || got[0].name != "bookworm" {
		t.Errorf("12: got %v, %v", got, err)
	}
	var stderr bytes.Buffer
	if code := run([]string{"10"}, &stderr, &stderr); code != 2 || !strings.Contains(stderr.String(), "11, 12 and 13") {
		t.Errorf("10: got exit code %d, %q, want 2 and what there is", code, &stderr)
	}
}

func TestTestResultsAreCounted(t *testing.T) {
	passed := "=== RUN   TestA\n--- PASS: TestA (0.01s)\n    --- PASS: TestA/part (0.01s)\nPASS\n"
	part := "--- PASS: TestB (0.01s)\n    --- SKIP: TestB/part (0.01s)\n"
	for _, test := range []struct {
		text, rest, want string
		good             bool
	}{
		{passed, "", "2 pass", true},
		{part, "    --- SKIP: TestB/part (0.01s)\n", "1 pass, 1 do not apply", true},
		{passed + "--- SKIP: TestC (0.00s)\n", "--- SKIP: TestC (0.00s)\n", "2 pass, 1 fail", false},
		{"--- FAIL: TestD (0.00s)\nFAIL\n", "--- FAIL: TestD (0.00s)\nFAIL\n", "0 pass, 1 fail", false},
		{"", "", "0 pass", false},
	} {
		var all testCounts
		if rest := all.addTestOutput(test.text); rest != test.rest {
			t.Errorf("%q: shows %q, want %q", test.text, rest, test.rest)
		}
		if got := all.outcome(); got.Text != test.want || got.HasPassed != test.good {
			t.Errorf("%q: got %+v, want %q, good: %t", test.text, got, test.want, test.good)
		}
	}
}
