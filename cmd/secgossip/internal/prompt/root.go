package prompt

import (
	"context"
	"fmt"
)

// maxRootTries is how often a terminal asks for the passphrase of an existing root key.
const maxRootTries = 3

// ReadRootPassphrase is like ReadPassphrase, for an existing root key. On a terminal, it asks again if isWrong reports
// true. It returns the last answer unchecked, so that the command fails as it does for a wrong file.
func (p *Prompter) ReadRootPassphrase(ctx context.Context, file string, isWrong func([]byte) bool) ([]byte, error) {
	for try := 1; ; try++ {
		passphrase, err := p.ReadPassphrase(ctx, file, "Root key passphrase: ")
		if err != nil || file != "" || try == maxRootTries || !isWrong(passphrase) {
			return passphrase, err
		}
		clear(passphrase)
		fmt.Fprintln(p.Stderr, "Wrong passphrase. Try again.")
	}
}
