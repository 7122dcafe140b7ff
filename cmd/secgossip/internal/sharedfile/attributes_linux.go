package sharedfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// aclAttribute is the extended attribute that holds the access control list of a file.
	aclAttribute = "system.posix_acl_access"
	// maxAttributeSize is the kernel's limit in bytes for the value of an attribute and for the list of names.
	maxAttributeSize = 64 << 10
)

// copyAttributes gives a new file the extended attributes of the file at path, such as its ACL and its SELinux
// label. It omits the attributes that are valid only for the old content.
func copyAttributes(file *os.File, path string) error {
	buffer := make([]byte, maxAttributeSize)
	size, err := unix.Llistxattr(path, buffer)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return err
	}
	names := strings.FieldsFunc(string(buffer[:size]), func(r rune) bool { return r == 0 })
	fd := int(file.Fd())
	if !slices.Contains(names, aclAttribute) {
		// The folder's default ACL would add readers that the old file did not have.
		_ = unix.Fremovexattr(fd, aclAttribute) // fails if the file has no ACL
	}
	var problems []error
	for _, name := range names {
		if name == "security.capability" || name == "security.ima" || name == "security.evm" {
			continue
		}
		size, err := unix.Lgetxattr(path, name, buffer)
		if err == nil && !hasAttribute(fd, name, buffer[:size]) {
			err = unix.Fsetxattr(fd, name, buffer[:size], 0)
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("%q: %w", name, err))
		}
	}
	return errors.Join(problems...)
}

// hasAttribute reports whether a file already has this value. A policy may forbid setting even an unchanged label.
func hasAttribute(fd int, name string, value []byte) bool {
	current := make([]byte, len(value)+1)
	size, err := unix.Fgetxattr(fd, name, current)
	return err == nil && bytes.Equal(current[:size], value)
}
