package manual

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// releaseServer is the address from which the example for static files downloads.
const releaseServer = "https://releases.example.org"

func TestDownloadHandlerUnpacksOnlyACompleteArchive(t *testing.T) {
	f := newFolder(t, "curl", "gzip", "tar")
	recipe := redirect(t, readPage(t, "examples/site/static/handlers/deploy"), releaseServer, "file://$HOME")
	f.addProgram("deploy", redirect(t, recipe, "/srv/app", "app"))
	f.mustRun(`
		mkdir app
		echo one > app/page
		echo two > page
		seq 100000 > data
		tar -czf whole.tar.gz page data
		head -c 100000 whole.tar.gz > half.tar.gz`)
	f.expectFailure("echo half | deploy", "unexpected end of file")
	f.expectOutput("ls app; cat app/page", "page one")
	f.expectOutput("echo whole | deploy; ls app; cat app/page", "data page two")
}

func TestGitLabJobRunsOnlyACheckedDownload(t *testing.T) {
	f := newFolder(t, "curl", "gzip", "tar")
	var jobs struct{ Deploy struct{ Script []string } }
	if err := yaml.Unmarshal([]byte(readPage(t, "packaging/gitlab-deploy.yaml")), &jobs); err != nil {
		t.Fatal(err)
	}
	const variables = "export SECGOSSIP_HOME=~/home-$$ SECGOSSIP_CLIENT=secret CI_COMMIT_TAG=v1\n"
	f.addProgram("job", variables+strings.Join(jobs.Deploy.Script, "\n"))
	f.addProgram("secgossip", `echo "downloaded $1" >> ~/calls`)
	sum := f.mustRun("tar -czf package.tar.gz ./bin/secgossip; sha256sum package.tar.gz | cut -c -64")
	f.addProgram("secgossip", `echo "installed $1" >> ~/calls`)

	const download = "SECGOSSIP_PACKAGE=file://$HOME/package.tar.gz "
	f.mustRun("job")
	f.mustRun(download + "SECGOSSIP_SHA256=" + sum + " job")
	f.expectFailure(download+"SECGOSSIP_SHA256="+strings.Repeat("0", 64)+" job", "FAILED")
	f.expectFailure(download+"job", "SECGOSSIP_SHA256")
	f.expectOutput("cat calls", "installed enroll installed set downloaded enroll downloaded set")
}
