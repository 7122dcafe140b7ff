package setupcmd

import (
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/internal/identity/homedir"
)

func TestSecretInUTF16IsRead(t *testing.T) {
	secret, err := (&homedir.Packed{Format: 1, Profile: "wan"}).Encode()
	if err != nil {
		t.Fatal(err)
	}
	units := utf16.Encode([]rune("\uFEFF" + strings.ReplaceAll(string(secret), "\n", "\r\n")))
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		saved, _ := binary.Append(nil, order, units) // the type has a fixed size
		for _, stdin := range []io.Reader{bytes.NewReader(saved), iotest.OneByteReader(bytes.NewReader(saved))} {
			input, err := readInvitationOrPacked(&cli.Env{Stdin: stdin})
			if err != nil || input.packed.Profile != "wan" {
				t.Errorf("%v: got %+v and %v, expected the secret", order, input.packed, err)
			}
		}
	}
}

type endlessZeros struct{}

func (endlessZeros) Read(buffer []byte) (int, error) {
	clear(buffer)
	return len(buffer), nil
}

func TestEndlessBinaryInputIsRefused(t *testing.T) {
	for begin, expected := range map[string]string{
		"": "binary", "-----BEGIN SECGOSSIP PRIVATE HOME-----": "truncated",
	} {
		_, err := readInvitationOrPacked(&cli.Env{Stdin: io.MultiReader(strings.NewReader(begin), endlessZeros{})})
		if err == nil || !strings.Contains(err.Error(), expected) {
			t.Errorf("after %q: got %v, expected %q", begin, err, expected)
		}
	}
}
