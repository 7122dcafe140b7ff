package keyring

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
)

// A service manager credential has no declared type, so its content decides.
func TestCredentialTypeIsDetectedFromContent(t *testing.T) {
	hybrid, classic := must(age.GenerateHybridIdentity())(t).String(), newClassicIdentity(t).String()
	for name, test := range map[string]struct {
		text, want string
		same       func(path string) (*Locker, error)
	}{
		"post-quantum identity": {hybrid, "age identity ", OpenIdentityLocker},
		"classic identity":      {"# created: today\n" + classic + "\n", "age identity ", OpenIdentityLocker},
		"passphrase":            {"correct horse battery staple\n", "passphrase", OpenPassphraseLocker},
		"without a line end":    {"correct horse battery staple", "passphrase", OpenPassphraseLocker},
		"from another system":   {"correct horse battery staple\r\n", "passphrase", OpenPassphraseLocker},
	} {
		l := newTestUnlock(t, OpenCredentialLocker, test.text)
		if !strings.HasPrefix(l.String(), test.want) {
			t.Errorf("%s: got a locker of the %s, want %s", name, l, test.want)
		}
		same := newTestUnlock(t, test.same, test.text)
		same.workFactor = min(same.workFactor, 2) // makes a passphrase fast
		if got := mustOpen(t, l, mustSeal(t, same, []byte("secret"))); string(got) != "secret" || l.String() != same.String() {
			t.Errorf("%s: got %q by the %s, want what was sealed with the %s", name, got, l, same)
		}
	}
}

// A passphrase file equals the typed passphrase in any text encoding.
func TestPassphraseFileMatchesTypedPassphrase(t *testing.T) {
	typed := must(PassphraseLocker([]byte("größe battery staple"), minWorkFactor))(t)
	defer typed.Destroy()
	for how, text := range map[string]string{
		"plain":                  "größe battery staple",
		"other spaces":           "größe\u00a0battery\u3000staple\u00a0\n",
		"blanks":                 "\n \tgröße battery staple \n\n",
		"Windows":                "\uFEFFgröße battery staple\r\n",
		"UTF-16":                 "\xff\xfeg\x00r\x00\xf6\x00\xdf\x00e\x00 \x00b\x00a\x00t\x00t\x00e\x00r\x00y\x00 \x00s\x00t\x00a\x00p\x00l\x00e\x00\r\x00\n\x00",
		"no line end but the CR": "größe battery staple\r",
	} {
		for name, open := range map[string]func(string) (*Locker, error){"file": OpenPassphraseLocker, "credential": OpenCredentialLocker} {
			l := newTestUnlock(t, open, text)
			if l.workFactor != minWorkFactor {
				t.Errorf("%s: the work factor is %d: an agent would need 256 MiB for each file", name, l.workFactor)
			}
			l.workFactor = 2
			if got := mustOpen(t, typed, mustSeal(t, l, []byte("secret"))); string(got) != "secret" {
				t.Errorf("%s, %s: got %q", how, name, got)
			}
		}
	}
}

// The first release used the raw bytes of the line. Its files still decrypt, and are encrypted again with the
// same bytes, so that a downgrade works.
func TestFilesOfTheFirstReleaseOpenWithOddPassphrases(t *testing.T) {
	for how, text := range map[string]string{
		"blanks around":    " correct horse \n",
		"no-break spaces":  "correct\u00a0horse",
		"only with blanks": "horse   \n",
		"byte-order mark":  "\uFEFFcorrect horse\r\n",
		"UTF-16":           "\xff\xfec\x00o\x00r\x00r\x00e\x00c\x00t\x00\n\x00",
		"random bytes":     "\x01\xff\x00\x80\x07\x90\x13\xfe\xfd",
		"two lines":        "correct horse\nbattery staple\n",
	} {
		line, _, _ := strings.Cut(text, "\n")
		first := newTestPassphrase(t, strings.TrimSuffix(line, "\r"))
		l := must(PassphraseTextLocker([]byte(text), minWorkFactor))(t)
		defer l.Destroy()
		l.workFactor = 2
		if got := mustOpen(t, l, mustSeal(t, first, []byte("secret"))); string(got) != "secret" {
			t.Errorf("%s: got %q", how, got)
		}
		if got := mustOpen(t, first, mustSeal(t, l, []byte("secret"))); string(got) != "secret" {
			t.Errorf("%s: what is sealed afterwards opens as %q", how, got)
		}
	}
}

// Keyboards and editors encode é in two ways that look the same.
func TestPassphraseOpensHoweverItsAccentsAreTyped(t *testing.T) {
	const composed, parts = "caf\u00e9 battery 한", "cafe\u0301 battery \u1112\u1161\u11ab"
	for _, typed := range []string{composed, parts} {
		l := must(PassphraseTextLocker([]byte(typed+"\n"), minWorkFactor))(t)
		defer l.Destroy()
		l.workFactor = 2
		if got := mustOpen(t, newTestPassphrase(t, composed), mustSeal(t, l, []byte("secret"))); string(got) != "secret" {
			t.Errorf("%q: what is sealed opens with the normal form as %q", typed, got)
		}
		for _, before := range []string{composed, parts} {
			if got := mustOpen(t, l, mustSeal(t, newTestPassphrase(t, before), []byte("secret"))); string(got) != "secret" {
				t.Errorf("%q: what an earlier release sealed with %q opens as %q", typed, before, got)
			}
		}
	}
}

func TestNewPassphrasesCanBeTyped(t *testing.T) {
	for text, ok := range map[string]bool{
		"correct horse\n": true, "\uFEFF\r\n correct horse": true, "correct\thorse": true, "größe123": true,
		"": false, "\n": false, "short": false, "short    ": false, "correct \xff horse": false, "correct\x1bhorse": false,
		"c\x00o\x00r\x00r\x00e\x00c\x00t\x00 \x00": false, strings.Repeat("x", maxPassphrase+1): false,
	} {
		err := CheckNewPassphrase([]byte(text))
		if (err == nil) != ok || err != nil && (!errors.Is(err, ErrPassphrase) || strings.Contains(err.Error(), "horse")) {
			t.Errorf("%q: got %v, want it accepted: %v", text, err, ok)
		}
	}
}

func TestIdentitiesReadHoweverTheyWereSaved(t *testing.T) {
	identity := newClassicIdentity(t).String()
	want := newTestUnlock(t, OpenIdentityLocker, identity).String()
	var wide strings.Builder
	for _, c := range []byte("# mine\r\n" + identity) {
		wide.Write([]byte{0, c})
	}
	for how, text := range map[string]string{
		"byte-order mark": "\uFEFF" + identity, "carriage returns": "# mine\r" + identity + "\r", "UTF-16": "\xfe\xff" + wide.String(),
	} {
		for _, open := range []func(string) (*Locker, error){OpenIdentityLocker, OpenCredentialLocker} {
			if got := newTestUnlock(t, open, text).String(); got != want {
				t.Errorf("%s: got the %s, want the %s", how, got, want)
			}
		}
	}
}

func TestBadUnlockFilesAreRefusedWithoutQuotingThem(t *testing.T) {
	hybrid, classic := must(age.GenerateHybridIdentity())(t).String(), newClassicIdentity(t).String()
	for name, test := range map[string]struct {
		open func(path string) (*Locker, error)
		text string
		want error
	}{
		"empty passphrase":             {OpenPassphraseLocker, "", ErrDamaged},
		"only a line end":              {OpenPassphraseLocker, "\n", ErrPassphrase},
		"short passphrase":             {OpenPassphraseLocker, "hunter2\n", ErrPassphrase},
		"two lines":                    {OpenPassphraseLocker, "hunter2 hunter2\nhunter2 hunter2\n", ErrPassphrase},
		"random bytes":                 {OpenPassphraseLocker, "hunter2\xff\xfehunter2", ErrPassphrase},
		"control bytes":                {OpenPassphraseLocker, "hunter2\x00hunter2", ErrPassphrase},
		"longer than any":              {OpenPassphraseLocker, strings.Repeat("hunter2 ", 200), ErrPassphrase},
		"an identity as a passphrase":  {OpenPassphraseLocker, "# mine\n" + classic + "\n", ErrPassphrase},
		"a machine key as one":         {OpenPassphraseLocker, hybrid, ErrPassphrase},
		"a passphrase as an identity":  {OpenIdentityLocker, "hunter2 hunter2\n", ErrForeign},
		"a public key":                 {OpenIdentityLocker, "age1hunter2hunter2\n", ErrForeign},
		"empty identity":               {OpenIdentityLocker, "", ErrDamaged},
		"only a remark":                {OpenIdentityLocker, "# hunter2\n", ErrForeign},
		"two identities":               {OpenIdentityLocker, hybrid + "\n" + classic + "\n", ErrForeign},
		"half of a classic one":        {OpenIdentityLocker, classic[:40], ErrDamaged},
		"another kind of age identity": {OpenIdentityLocker, "AGE-PLUGIN-HUNTER2-1QQQQ", ErrForeign},
		"empty credential":             {OpenCredentialLocker, "", ErrDamaged},
		"short credential":             {OpenCredentialLocker, "hunter2", ErrPassphrase},
		"credential of two lines":      {OpenCredentialLocker, "hunter2 hunter2\nhunter2", ErrPassphrase},
		"half an identity":             {OpenCredentialLocker, hybrid[:60], ErrDamaged},
		"credential of two identities": {OpenCredentialLocker, classic + "\n" + classic, ErrForeign},
	} {
		path := filepath.Join(t.TempDir(), "unlock")
		write(t, path, []byte(test.text))
		l, err := test.open(path)
		if !errors.Is(err, test.want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: got %v, %v, want %v and the path", name, l, err, test.want)
			continue
		}
		for _, word := range []string{"hunter2", "AGE-SECRET-KEY-1", "AGE-SECRET-KEY-PQ-1"} {
			if strings.Contains(strings.ToLower(err.Error()), strings.ToLower(word)) {
				t.Errorf("%s: the error echoes the file: %v", name, err)
			}
		}
	}
}

// An agent encrypts its keyring as long as it runs. With an age identity that needs no private key, so
// SealOnly wipes the key.
func TestSealOnlyLockerCanStillEncrypt(t *testing.T) {
	for name, l := range map[string]*Locker{"machine": newTestMachine(t), "classic": newTestClassic(t)} {
		raw := mustSeal(t, l, []byte("secret"))
		l.SealOnly()
		if _, err := l.Open(strings.NewReader(string(raw))); !errors.Is(err, ErrDestroyed) {
			t.Errorf("%s: got %v, want ErrDestroyed", name, err)
		}
		if err := l.Seal(io.Discard, []byte("more")); err != nil {
			t.Errorf("%s: sealing: %v", name, err)
		}
	}
	passphrase := newTestPassphrase(t, "correct horse")
	passphrase.SealOnly()
	if got := mustOpen(t, passphrase, mustSeal(t, passphrase, []byte("secret"))); string(got) != "secret" {
		t.Errorf("passphrase: got %q", got)
	}
}

// A generated machine key is post-quantum. Only an operator can choose an X25519 identity.
func TestMachineKeyIsPostQuantum(t *testing.T) {
	path := filepath.Join(t.TempDir(), "machine.key")
	must(NewMachineLocker(path))(t).Destroy()
	if text := string(must(os.ReadFile(path))(t)); !strings.Contains(text, "\n"+machinePrefix) {
		t.Error("the file holds another kind of identity")
	}
	l := must(OpenIdentityLocker(path))(t)
	defer l.Destroy()
	if !strings.HasPrefix(l.String(), "age identity ") {
		t.Errorf("opened as an identity it prints as %q", l)
	}
}
