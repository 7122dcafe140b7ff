package manual

import (
	"os"
	"strings"
	"testing"
)

// Postfix accepts mail by a set-gid program, which works in an action and not in a handler.
func TestRecipeSendsMailWhenAHostFails(t *testing.T) {
	for _, path := range []string{"/usr/sbin/postfix", "/etc/postfix/main.cf", "/usr/bin/bsd-mailx"} {
		if _, err := os.Stat(path); err != nil {
			t.Skip("needs the packages postfix and bsd-mailx: ", err)
		}
	}
	h := newHosts(t, "web-1", "web-2")
	m := h["web-1"]
	if err := os.CopyFS(m.Path("etc/postfix"), os.DirFS("/etc/postfix")); err != nil {
		t.Fatal(err)
	}
	m.MustRun("sh", "-ec", `ln -s /usr/bin/bsd-mailx /usr/local/bin/mail
mkdir -p /var/spool/postfix /var/mail
printf 'compatibility_level = 3.6\nmyhostname = web-1.localhost\nalias_maps =\ndefault_transport = error\ninet_protocols = ipv4\n' >/etc/postfix/main.cf
postconf -e 'master_service_disable = inet'
postconf -F '*/*/chroot = n'
systemd-run --unit=mail --service-type=forking postfix start`)

	m.MustRun("sh", "-c", "echo 'only a test' | secgossip init --start --cluster demo --node web-1 --advertise "+addresses["web-1"]+" --passphrase-file -")
	m.MustRun("sh", "-c", "secgossip invite web-2 >/mnt/invitation")
	h["web-2"].MustRun("sh", "-c", "secgossip enroll --start --advertise "+addresses["web-2"]+" </mnt/invitation")
	h.awaitMembers("web-1", "web-1", "web-2")
	h.applyExamples([]string{"web-1"}, "mail")

	h["web-2"].CutPower()
	m.Await("the mail about web-2", func() (string, bool) {
		mail, _ := m.Run("cat", "/var/mail/root")
		runs, _ := m.Run("secgossip", "handlers", "runs")
		_, body, _ := strings.Cut(mail, "\n\n")
		return mail + "\n" + runs, strings.Contains(body, "web-2") && strings.Contains(body, "failed")
	})
}
