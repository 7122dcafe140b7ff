package keyring

import "crypto/sha256"

// MAC returns the HMAC-SHA256 of data with the secret as the key. A secret that is used for MAC, such as the
// knock secret, must have no other use. The error is ErrDestroyed.
func (s *Secret) MAC(data []byte) ([sha256.Size]byte, error) {
	var sum [sha256.Size]byte
	err := s.useBytes(func(raw []byte) error {
		withErasure(func() {
			k := &kdf{innerHash: sha256.New(), outerHash: sha256.New()}
			defer k.wipeHashes()
			k.computeMAC(raw, data)
			sum = k.sum
		})
		return nil
	})
	return sum, err
}
