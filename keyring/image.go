package keyring

import (
	"encoding/binary"
	"fmt"
	"time"
)

// The plaintext of a keyring file, its image, is deterministic CBOR (RFC 8949, section 4.2.1) with this structure:
//
//	["secgossip keyring", 1,       file type, format version
//	 h'…32 bytes…',                knock secret
//	 7,                            primary epoch, 0 if there is none
//	 [[6, 1790000000,              number; creation time in Unix seconds, 0 if unknown
//	   h'…', h'…32 bytes…'],       statement, may be empty; secret
//	  [7, …]]]                     sorted by number, at most MaxEpochs
//
// The codec is written by hand to stay in locked memory. A general decoder would copy every secret to the
// heap. The parser accepts only the canonical encoding.
const (
	imageKind    = "secgossip keyring"
	imageVersion = 1
)

// Limits of a keyring. MaxEpochs allows the primary epoch, one being installed, one being retired, and one
// from an interrupted rotation. MaxStatement is the maximum size in bytes of the statement of an epoch, which
// usually has about 300 bytes. A full keyring takes 17 KiB, and so fits into one age chunk of 64 KiB.
const (
	MaxEpochs    = 4
	MaxStatement = 4096

	// maxCreated is the last second of the year 9999.
	maxCreated = 253402300799

	// imageOverhead and epochOverhead are the maximum sizes in bytes of the image header and of an epoch
	// without its statement.
	imageOverhead = 1 + 1 + len(imageKind) + 1 + 2 + SecretSize + 9 + 1
	epochOverhead = 1 + 9 + 9 + 3 + 2 + SecretSize
	maxImage      = imageOverhead + MaxEpochs*(epochOverhead+MaxStatement)
	_             = uint(maxPlaintext - maxImage) // compile-time check that a full keyring can be encrypted
)

// secretSource provides the bytes of a secret in an image. It is a *Secret for encoding, and a plainSecret
// after parsing.
type secretSource interface {
	appendTo(dst []byte) ([]byte, error)
}

// plainSecret is the part of a decrypted file, in locked memory, that holds a secret.
type plainSecret []byte

func (p plainSecret) appendTo(dst []byte) ([]byte, error) { return append(dst, p...), nil }

// image is the content of a keyring file.
type image struct {
	knockSecret  secretSource
	primaryEpoch uint64
	epochs       []imageEpoch
}

type imageEpoch struct {
	number, createdAt uint64
	statement         []byte
	secret            secretSource
}

// maxEncodedSize returns the maximum number of bytes that appendImage appends.
func (i image) maxEncodedSize() int {
	n := imageOverhead
	for _, e := range i.epochs {
		n += epochOverhead + len(e.statement)
	}
	return n
}

// appendImage appends the CBOR encoding of i to dst. It returns ErrDestroyed if a secret was destroyed.
func (i image) appendImage(dst []byte) ([]byte, error) {
	dst = appendHead(dst, cborArray, 5)
	dst = append(appendHead(dst, cborText, uint64(len(imageKind))), imageKind...)
	dst = appendHead(dst, cborUint, imageVersion)
	dst, err := i.knockSecret.appendTo(appendHead(dst, cborBytes, SecretSize))
	if err != nil {
		return nil, fmt.Errorf("knock secret: %w", err)
	}
	dst = appendHead(dst, cborUint, i.primaryEpoch)
	dst = appendHead(dst, cborArray, uint64(len(i.epochs)))
	for _, e := range i.epochs {
		dst = appendHead(dst, cborArray, 4)
		dst = appendHead(dst, cborUint, e.number)
		dst = appendHead(dst, cborUint, e.createdAt)
		dst = append(appendHead(dst, cborBytes, uint64(len(e.statement))), e.statement...)
		if dst, err = e.secret.appendTo(appendHead(dst, cborBytes, SecretSize)); err != nil {
			return nil, fmt.Errorf("epoch %d: %w", e.number, err)
		}
	}
	return dst, nil
}

// parseImage parses the output of appendImage. The result points into raw. The errors are ErrForeign,
// ErrNewer and ErrDamaged.
func parseImage(raw []byte) (image, error) {
	r := &reader{rest: raw}
	parts := r.readHead(cborArray)
	kind := r.readBytes(cborText, uint64(len(imageKind)))
	if r.hasFailed || string(kind) != imageKind {
		return image{}, fmt.Errorf("%w: it is not a keyring", ErrForeign)
	}
	switch version := r.readHead(cborUint); {
	case r.hasFailed || version == 0:
		return image{}, malformedError("version")
	case version > imageVersion:
		return image{}, fmt.Errorf("%w: format %d, and this version reads %d", ErrNewer, version, imageVersion)
	case parts != 5:
		return image{}, malformedError("shape")
	}
	i := image{knockSecret: r.secret(), primaryEpoch: r.readHead(cborUint)}
	count := r.readHead(cborArray)
	if r.hasFailed || count > MaxEpochs {
		return image{}, malformedError("list of epochs")
	}
	primaryHeld := i.primaryEpoch == 0
	var last uint64
	for range count {
		if r.readHead(cborArray) != 4 {
			return image{}, malformedError("epoch")
		}
		e := imageEpoch{number: r.readHead(cborUint), createdAt: r.readHead(cborUint)}
		e.statement = r.readBytes(cborBytes, MaxStatement)
		e.secret = r.secret()
		if r.hasFailed || e.number <= last || e.createdAt > maxCreated {
			return image{}, malformedError("epoch")
		}
		last = e.number
		primaryHeld = primaryHeld || e.number == i.primaryEpoch
		i.epochs = append(i.epochs, e)
	}
	if !primaryHeld || len(r.rest) != 0 {
		return image{}, malformedError("end")
	}
	return i, nil
}

func malformedError(part string) error {
	return fmt.Errorf("%w: its %s is invalid", ErrDamaged, part)
}

// CBOR major types (RFC 8949, section 3.1).
const (
	cborUint  = 0
	cborBytes = 2
	cborText  = 3
	cborArray = 4
)

// appendHead appends a data item's head with the shortest argument.
func appendHead(dst []byte, major byte, argument uint64) []byte {
	major <<= 5
	switch {
	case argument < 24:
		return append(dst, major|byte(argument))
	case argument < 1<<8:
		return append(dst, major|24, byte(argument))
	case argument < 1<<16:
		return binary.BigEndian.AppendUint16(append(dst, major|25), uint16(argument))
	case argument < 1<<32:
		return binary.BigEndian.AppendUint32(append(dst, major|26), uint32(argument))
	}
	return binary.BigEndian.AppendUint64(append(dst, major|27), argument)
}

// reader decodes the CBOR items of an image. After the first unexpected item, hasFailed is true and all reads
// return zero values.
type reader struct {
	rest      []byte
	hasFailed bool
}

// readHead returns the argument of the next data item, which must be of this major
// type and in the shortest form.
func (r *reader) readHead(major byte) uint64 {
	if r.hasFailed || len(r.rest) == 0 || r.rest[0]>>5 != major {
		r.hasFailed = true
		return 0
	}
	info := r.rest[0] & 31
	if info < 24 {
		r.rest = r.rest[1:]
		return uint64(info)
	}
	size := 1 << (info - 24) // 24 to 27 mean 1, 2, 4 or 8 bytes; higher values are rejected
	if info > 27 || len(r.rest) < 1+size {
		r.hasFailed = true
		return 0
	}
	var argument uint64
	for _, b := range r.rest[1 : 1+size] {
		argument = argument<<8 | uint64(b)
	}
	r.rest = r.rest[1+size:]
	// Reject an argument that would fit a shorter form. The 1-byte form begins at 24.
	if size == 1 && argument < 24 || size > 1 && argument>>(size*4) == 0 {
		r.hasFailed = true
		return 0
	}
	return argument
}

// readBytes returns the content of the next byte or text string, which must have at most limit bytes.
func (r *reader) readBytes(major byte, limit uint64) []byte {
	size := r.readHead(major)
	if r.hasFailed || size > limit || size > uint64(len(r.rest)) {
		r.hasFailed = true
		return nil
	}
	content := r.rest[:size:size]
	r.rest = r.rest[size:]
	return content
}

func (r *reader) secret() plainSecret {
	content := r.readBytes(cborBytes, SecretSize)
	if len(content) != SecretSize {
		r.hasFailed = true
	}
	return content
}

// unixOf converts a creation time to Unix seconds. The zero time becomes 0.
func unixOf(t time.Time) uint64 {
	if t.IsZero() {
		return 0
	}
	return uint64(t.Unix())
}

func timeOf(created uint64) time.Time {
	if created == 0 {
		return time.Time{}
	}
	return time.Unix(int64(created), 0).UTC()
}
