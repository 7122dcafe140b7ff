package disk

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/secgossip/secgossip/internal/shell"
)

// MakePrivateFolder creates a folder that only the current user can use. Its content inherits that access list.
func MakePrivateFolder(path string) error {
	name, err := windows.UTF16PtrFromString(path)
	var access *windows.SecurityAttributes
	if err == nil {
		access, err = privateAccess("OICI")
	}
	if err == nil {
		err = windows.CreateDirectory(name, access)
	}
	if err != nil {
		return &fs.PathError{Op: "mkdir", Path: path, Err: err}
	}
	return nil
}

// privateAccess returns an access list that contains only the current user and inherits nothing from the parent folder.
// inheritance holds the flags of the entry, in the Security Descriptor Definition Language.
func privateAccess(inheritance string) (*windows.SecurityAttributes, error) {
	user, err := currentUser()
	if err != nil {
		return nil, err
	}
	descriptor, err := windows.SecurityDescriptorFromString(fmt.Sprintf("D:P(A;%s;FA;;;%s)", inheritance, user))
	if err != nil {
		return nil, err
	}
	access := &windows.SecurityAttributes{SecurityDescriptor: descriptor}
	access.Length = uint32(unsafe.Sizeof(*access))
	return access, nil
}

func currentUser() (*windows.SID, error) {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, err
	}
	return user.User.Sid, nil
}

// SuggestPrivateFix returns a command that makes an open file private, if its access list lets a broad group such as
// Users read or write it. Otherwise it returns "". Administrators and single accounts are accepted, as root and a
// delegated group are on Unix.
func SuggestPrivateFix(file *os.File) (string, error) {
	groups, err := broadGroupsOf(file)
	if err != nil || len(groups) == 0 {
		return "", err
	}
	user, err := currentUser()
	if err != nil {
		return "", err
	}
	// The names of groups depend on the language of Windows, so the command contains their ids.
	const command = "icacls %s /inheritance:r /remove:g *%s /grant:r *%s:F"
	return fmt.Sprintf(command, shell.Quote(file.Name()), strings.Join(groups, " *"), user), nil
}

// broadGroups lists the built-in groups that contain other ordinary users.
var broadGroups = []windows.WELL_KNOWN_SID_TYPE{
	windows.WinWorldSid, windows.WinAuthenticatedUserSid, windows.WinBuiltinUsersSid, windows.WinBuiltinGuestsSid,
	windows.WinInteractiveSid, windows.WinAnonymousSid, windows.WinAccountDomainUsersSid,
}

// broadGroupsOf returns the ids of the broadGroups that may read or write a file.
func broadGroupsOf(file *os.File) (groups []string, err error) {
	handle := windows.Handle(file.Fd())
	descriptor, err := windows.GetSecurityInfo(handle, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		return nil, err
	}
	list, _, _ := descriptor.DACL()
	if list == nil { // a file without an access list, as on FAT, is open to Everyone
		return []string{"S-1-1-0"}, nil
	}
	const readOrWrite = windows.FILE_READ_DATA | windows.FILE_WRITE_DATA |
		windows.GENERIC_READ | windows.GENERIC_WRITE | windows.GENERIC_ALL
	for i := range uint32(list.AceCount) {
		var entry *windows.ACCESS_ALLOWED_ACE
		if err := windows.GetAce(list, i, &entry); err != nil {
			return nil, err
		}
		if entry.Header.AceType != windows.ACCESS_ALLOWED_ACE_TYPE || entry.Mask&readOrWrite == 0 {
			continue
		}
		if id := (*windows.SID)(unsafe.Pointer(&entry.SidStart)); slices.ContainsFunc(broadGroups, id.IsWellKnown) {
			groups = append(groups, id.String())
		}
	}
	return groups, nil
}
