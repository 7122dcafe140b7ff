//go:build unix

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

func TestOnlyAnExpiredRootKeyNeedsANewCluster(t *testing.T) {
	for age, isExpired := range map[int]bool{9: false, 11: true} {
		home := filepath.Join(t.TempDir(), "home")
		check(t, homedir.Home(home).Init(t.Context(), homedir.InitRequest{
			Cluster: "demo", Node: "web-1", Passphrase: []byte(passphrase), WorkFactor: cheapWorkFactor,
		}, time.Now().AddDate(-age, 0, 0)))
		checkAdvice := func(command string) {
			var output strings.Builder
			run(append([]string{"--home", home}, strings.Fields(command)...), strings.NewReader(""), &output, &output)
			got := strings.Join(strings.Fields(output.String()), " ")
			before, _, hasAdvice := strings.Cut(got, "create a new cluster")
			if hasAdvice != isExpired {
				t.Errorf("%s after %d years: got %q, want advice of a new cluster: %t", command, age, got, isExpired)
			}
			if hasAdvice && !strings.Contains(before, "the date is wrong") {
				t.Errorf("%s after %d years: got %q, want the date first", command, age, got)
			}
		}
		checkAdvice("status")
		check(t, os.RemoveAll(filepath.Join(home, "node"))) // leaves the home of a laptop
		for _, command := range []string{"members", "doctor", "pki rotate --again", "pki renew --via no;host"} {
			checkAdvice(command)
		}
	}
}
