package pki

import (
	"crypto/x509"
	"fmt"
	"time"
)

// Lifetimes of certificates. The copying of a key cannot be detected. A short lifetime limits the use of a
// copy that is not renewed, such as a key in an old backup.
const (
	RootLife   = 10 * 365 * 24 * time.Hour
	IssuerLife = 365 * 24 * time.Hour
	NodeLife   = 7 * 24 * time.Hour  // default
	ClientLife = 90 * 24 * time.Hour // default
	MinLife    = 5 * time.Minute     // a shorter lifetime leaves too little time to retry a renewal
)

// ReturnTime is how long after its expiry the certificate of a node can still be renewed. A host that was
// away for longer must enroll again.
const ReturnTime = 30 * 24 * time.Hour

const (
	// Backdate is how long before its signing a certificate becomes valid, so that a host with a slow clock
	// can use it at once.
	Backdate = 5 * time.Minute
	// Tolerance is the maximum allowed clock skew between two hosts.
	Tolerance = 2 * time.Minute
)

// CheckTime returns an error unless now is between notBefore and notAfter, with Tolerance at both ends. The
// error wraps ErrNotYetValid or ErrExpired. It includes the local time, because the clock is wrong as often
// as the certificate.
func CheckTime(notBefore, notAfter, now time.Time) error {
	if now.Add(Tolerance).Before(notBefore) {
		return fmt.Errorf("%w: begins %s, here it is %s", ErrNotYetValid, formatTime(notBefore), formatTime(now))
	}
	if now.Add(-Tolerance).After(notAfter) {
		return fmt.Errorf("%w: ended %s, here it is %s", ErrExpired, formatTime(notAfter), formatTime(now))
	}
	return nil
}

func checkCertificateTime(cert *x509.Certificate, now time.Time) error {
	return CheckTime(cert.NotBefore, cert.NotAfter, now)
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// validity returns the validity period for a lifetime that starts at now, cut to the period of the signer.
// The times are whole seconds, the precision of X.509 and CWT.
func validity(signer *x509.Certificate, now time.Time, life time.Duration) (notBefore, notAfter time.Time, err error) {
	if err := checkCertificateTime(signer, now); err != nil {
		return time.Time{}, time.Time{}, fmt.Errorf("the signing certificate: %w", err)
	}
	if life < MinLife {
		return time.Time{}, time.Time{}, fmt.Errorf("a lifetime of %s is below the minimum of %s", life, MinLife)
	}
	if now.Add(MinLife).After(signer.NotAfter) {
		return time.Time{}, time.Time{}, fmt.Errorf("the signing certificate is about to be %w: it ends %s",
			ErrExpired, formatTime(signer.NotAfter))
	}
	notBefore = now.UTC().Add(-Backdate).Truncate(time.Second)
	if notBefore.Before(signer.NotBefore) {
		notBefore = signer.NotBefore
	}
	notAfter = now.UTC().Add(life).Truncate(time.Second)
	if notAfter.After(signer.NotAfter) {
		notAfter = signer.NotAfter
	}
	return notBefore, notAfter, nil
}
