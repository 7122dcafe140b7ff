package site

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/pki"
)

func refuseOptions(login string) error {
	if login[0] == '-' {
		return errors.New("an option")
	}
	return nil
}

func TestFileOfHostsSurvivesEditors(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	choose := func(texts ...string) string { return texts[random.IntN(len(texts))] }
	for range 200 {
		var want []Host
		text := choose("", "\ufeff")
		lineEnd := choose("\n", "\r\n", "\r")
		for i := range 1 + random.IntN(5) {
			h := Host{
				Place: fmt.Sprint("site/hosts: line ", 2*i+2), Node: pki.Name(fmt.Sprint("web-", i)),
				Key: choose("", "0123abcd"), Login: fmt.Sprint("root@host", i),
				Folders: []string{filepath.Join("site", "all"), filepath.Join("site", "c#")},
			}
			want = append(want, h)
			words := []string{strings.TrimSuffix(string(h.Node)+"="+h.Key, "="), h.Login, choose("all", "./all/"), "c#"}
			text += choose("", " \t", "# a b c") + lineEnd
			text += choose("", "  ") + strings.Join(words, choose(" ", "\t", " \u00a0 ")) + choose("", " ", " #db") + lineEnd
		}
		text = strings.TrimSuffix(text, choose("", lineEnd))
		got, err := parseHostsFile("site/hosts", []byte(text), refuseOptions)
		if err != nil || !reflect.DeepEqual(got.Hosts, want) {
			t.Fatalf("%q: got %v (%v), want %v", text, got.Hosts, err, want)
		}
	}
}

func TestMistakeInAFileOfHostsNamesItsLine(t *testing.T) {
	root := t.TempDir()
	writeFiles(t, root, "all/handlers/greet", script, "web/handlers/greet", script)
	for line, want := range map[string]string{
		"a y all":     `"a" is already listed on an earlier line`,
		"a -":         `"a" is already listed on an earlier line`,
		"b x all":     "a already uses the ssh login x",
		"b":           "expected NAME LOGIN",
		"b -v all":    `"-v" is not a valid ssh login`,
		"b* y all":    `"b*": a name may contain only`,
		"[ -":         `"[": syntax error`,
		"b= y all":    `"" is not a valid key`,
		"b y \xff":    "not UTF-8",
		"b y":         "no folder is listed for b",
		"b y wbe":     `folder "`,
		"b y all web": `b would get "handlers/greet" from both`,
	} {
		writeFiles(t, root, "hosts", "a x all\n"+line)
		file, err := ReadHosts(filepath.Join(root, "hosts"), refuseOptions)
		if err == nil {
			_, _, err = file.ReadFolders()
		}
		if !strings.Contains(fmt.Sprint(err), "hosts: line 2: "+want) {
			t.Errorf("%q: got %v, want line 2 and %q", line, err, want)
		}
	}
}

func FuzzFileOfHosts(f *testing.F) {
	f.Add("\ufeffa=0123abcd root@x all # c\r\nb y\n* -")
	f.Fuzz(func(t *testing.T, text string) {
		file, _ := parseHostsFile("hosts", []byte(text), refuseOptions)
		for i, h := range file.Hosts {
			isRepeated := slices.ContainsFunc(file.Hosts[:i], func(o Host) bool { return o.Node == h.Node || o.Login == h.Login })
			if h.Node == "" || isRepeated || refuseOptions(h.Login) != nil {
				t.Errorf("accepted %+v, want a unique name and a unique, valid login", h)
			}
		}
	})
}
