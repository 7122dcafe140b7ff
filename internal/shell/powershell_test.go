package shell

import "testing"

func TestWindowsQuotesExpandNothing(t *testing.T) {
	for word, want := range map[string]string{
		`C:\Users\zoë\.config`: `C:\Users\zoë\.config`,
		`C:\Users\Al O'Neil`:   `"C:\Users\Al O'Neil"`,
		`event:deploy-*`:       `"event:deploy-*"`,
		`@a,b`:                 `"@a,b"`,
		``:                     `""`,
		`$(calc)`:              `'$(calc)'`,
		`a";b'c’d`:             `'a";b''c’’d'`,
		`a”;calc`:              `'a”;calc'`,
	} {
		if got := quoteForWindows(word); got != want {
			t.Errorf("%s: got %s, want %s", word, got, want)
		}
	}
}
