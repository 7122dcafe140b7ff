package manual

import (
	"regexp"
	"strings"
	"testing"
)

func TestNightlyJobReportsAHostThatIsOff(t *testing.T) {
	h := newHostsWithExamples(t)
	for _, name := range firstHosts {
		h[name].MustRun("mkdir", "-p", "/var/backups", "/home")
	}
	h.addFolders("nightly", firstHosts...)
	h.onLaptop(0, "secgossip apply site/hosts")
	h.runSections(t, recipesPage, nil, "A nightly job")
	jobs := regexp.MustCompile(`(?m)^\d+ \d+ \* \* \* (.*)$`).FindAllStringSubmatch(readPage(t, recipesPage), -1)
	if len(jobs) != 2 {
		t.Fatalf("got %d cron jobs, expected 2", len(jobs))
	}
	night, morning := jobs[0][1], jobs[1][1]
	expectMail := func(job, expected string) {
		t.Helper()
		mail := h["laptop"].MustRun("env", "PATH=/usr/bin:/bin", "sh", "-c", job)
		if !strings.Contains(mail, expected) || (expected == "" && mail != "") {
			t.Errorf("got the mail %q, expected %q", mail, expected)
		}
	}
	expectMail(morning, "web-1 | no archive from the last 12 hours") // no job has run yet

	h["web-3"].MustRun("systemctl", "stop", "secgossip")
	expectMail(strings.Replace(night, "event", "event --ttl 5s", 1), "web-3: not received")
	h["web-3"].MustRun("sh", "-c", "sleep 5; systemctl start secgossip") // the event expires meanwhile
	h.awaitMembers("web-1", firstHosts...)

	h.runSections(t, recipesPage, nil, "Retry a failed night")
	expectMail(morning, "")
	expectMail(night, "")

	h["web-2"].MustRun("sh", "-c", "rm /etc/secgossip/config.d/archive.yaml && secgossip reload")
	expectMail(morning, "web-2: no handler")
	expectMail(night, "web-2: no handler")
}
