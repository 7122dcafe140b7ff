package enroll

import "testing"

func FuzzRenewalHasOneEncoding(f *testing.F) {
	key := newKey(f)
	for _, r := range []Renewal{
		{Credential: []byte("credential"), Issuer: []byte("issuer"), IssuedAt: noon},
		{Certificate: []byte("certificate"), Token: []byte("token"), IssuedAt: noon},
	} {
		raw, err := r.Sign(key, cluster)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		r, err := ParseRenewal(raw)
		if err != nil {
			return
		}
		again, err := r.Sign(key, cluster)
		if err != nil {
			t.Fatal(err)
		}
		if other, err := ParseRenewal(again); err != nil || string(other.message.Payload) != string(r.message.Payload) {
			t.Errorf("%x is written as %x (%v)", r.message.Payload, other.message.Payload, err)
		}
	})
}
