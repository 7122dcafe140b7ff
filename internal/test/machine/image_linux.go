package machine

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// imageRecipe is the script that creates the files of an Image in its working folder.
//
//go:embed image.sh
var imageRecipe string

// An Image is a folder with the kernel and the disk of a Debian for amd64. It has sshd, sudo, auditd, and the
// policies of SELinux and AppArmor. Root can log in, and so can the user deploy, who may use sudo.
type Image string

// KeyPath returns the path of the private ECDSA key for these logins.
func (i Image) KeyPath() string { return i.path("key") }

func (i Image) path(name string) string { return filepath.Join(string(i), name) }

// BuildImage returns an image in the folder cache, whose guests have an IPv4 address such as 10.9.0.2/24. It
// downloads Debian and builds the image, unless an earlier call has used the same recipe and address.
func BuildImage(t testing.TB, cache, address string) Image {
	t.Helper()
	sum := sha256.Sum256([]byte(imageRecipe + address))
	image := Image(filepath.Join(cache, fmt.Sprintf("%x", sum[:8])))
	if _, err := os.Stat(image.path("disk")); err == nil { // the recipe's last step
		return image
	}
	if err := os.RemoveAll(string(image)); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(string(image), 0o700); err != nil {
		t.Fatal(err)
	}
	build := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-ec", imageRecipe, "image.sh", address)
	build.Dir = string(image)
	build.Env = append(os.Environ(), "root="+t.TempDir())
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("cannot build the image: %v\n%s", err, out)
	}
	return image
}
