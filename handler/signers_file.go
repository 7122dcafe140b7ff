package handler

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
	"github.com/secgossip/secgossip/internal/parse/textfile"
)

// maxSignersSize limits a file of signers, in bytes. It fits about 600 keys.
const maxSignersSize = 64 << 10

// readSigners returns the keys in a file that only root and the agent's user can change.
func readSigners(path string) ([][ed25519.PublicKeySize]byte, error) {
	raw, err := readSignersFile(path)
	if err != nil {
		return nil, err
	}
	return parseSigners(raw)
}

// findSecondKey returns the number of the first line whose comment contains a key, or 0.
func findSecondKey(path string) int {
	raw, _ := readSignersFile(path) // readSigners reports the errors
	text, _ := textfile.Decode(raw)
	return 1 + slices.IndexFunc(bytes.Split(text, []byte("\n")), func(line []byte) bool {
		_, comment, _, _, _ := ssh.ParseAuthorizedKey(line)
		return strings.Contains(comment, ssh.KeyAlgoED25519+" AAAA")
	})
}

func readSignersFile(path string) ([]byte, error) {
	file, err := sandbox.OpenTrusted(path, os.Geteuid())
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, maxSignersSize+1))
}

// parseSigners parses one OpenSSH public key on each line. It skips blank lines and comments. An error quotes no line,
// because the file may hold a private key by mistake.
func parseSigners(raw []byte) (keys [][ed25519.PublicKeySize]byte, _ error) {
	if len(raw) > maxSignersSize {
		return nil, fmt.Errorf("the file is larger than %d KiB", maxSignersSize>>10)
	}
	text, err := textfile.Decode(raw)
	if err != nil {
		return nil, err
	}
	for i, line := range bytes.Split(text, []byte("\n")) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		// The prefix excludes options such as from=, which would restrict nothing here.
		key, _, _, _, err := ssh.ParseAuthorizedKey(line)
		if err == nil && key.Type() != ssh.KeyAlgoED25519 {
			continue // no client has such a key
		}
		if err != nil || string(bytes.Fields(line)[0]) != key.Type() {
			return nil, fmt.Errorf("line %d is not of the form: ssh-ed25519 KEY COMMENT", i+1)
		}
		encoded := key.Marshal() // ends with the key; RFC 8709
		keys = append(keys, [ed25519.PublicKeySize]byte(encoded[len(encoded)-ed25519.PublicKeySize:]))
	}
	if len(keys) == 0 {
		return nil, errors.New("the file contains no ssh-ed25519 key")
	}
	return keys, nil
}
