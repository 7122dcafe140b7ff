package manual

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// restartApp replaces sudo. It records the pages that the service has at its start. The service answers while the file
// "answer" exists.
const restartApp = `
[[ $* = *'restart app' ]] || exit 0
echo restart >> ~/restarts
find . -name page | sort | xargs cat > ~/answer
if grep -q broken ~/answer; then rm ~/answer; fi
`

// commitPage takes a repository, the new text of its page, and a tag to create or move.
const commitPage = `
git init -q "$1"
cd "$1"
echo "$2" > page
git add .
git commit -qm "$2"
git tag -fam "$2" "$3"
`

// newCheckout returns a folder in which the program "deploy" is the git recipe. Its service runs v1 with the page "one".
func newCheckout(t *testing.T) folder {
	f := newFolder(t, "git", "curl")
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, f.path+"/answer")
	}))
	t.Cleanup(service.Close)
	port := service.URL[strings.LastIndex(service.URL, ":"):]
	recipe := redirect(t, readRunBlock(t, "examples/site/app/config.d/deploy.yaml", "deploy"), "/srv/app", "~/app")
	f.addProgram("deploy", redirect(t, recipe, ":8080", port))
	f.addProgram("sudo", restartApp)
	f.addProgram("commit", commitPage)
	f.mustRun(`
		git config --global user.name test
		git config --global user.email test@example.org
		git config --global protocol.file.allow always
		commit origin one v1
		git clone -q origin app
		deploy v1`)
	return f
}

func TestGitRecipeIsDoneOnlyIfTheFilesOfTheTagRun(t *testing.T) {
	const addTheme = "commit theme red v1; git -C origin submodule -q add ~/theme; commit origin two v2; "
	const changeTheme = addTheme + "deploy v2; commit theme blue v2; git -C origin/theme pull -q; commit origin three v3; "
	for _, c := range []struct{ name, change, tag, want string }{
		{"new tag", "commit origin two v2", "v2", "two"},
		{"moved tag", "commit origin two v1", "v1", "two"},
		{"dead service", "rm answer", "v1", "one"},
		{"checkout by hand", "commit app mine local; cd app; sudo restart app", "v1", "one"},
		{"crash of git", "commit origin two v2; touch app/.git/index.lock", "v2", "two"},
		{"new submodule", addTheme, "v2", "two red"},
		{"changed submodule", changeTheme, "v3", "three blue"},
		{"rollback of a submodule", changeTheme + "deploy v3", "v2", "two red"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newCheckout(t)
			f.mustRun(c.change)
			f.mustRun("deploy " + c.tag)
			f.expectOutput("cat answer", c.want)
		})
	}
}

func TestGitRecipeRollsBackWithoutOrigin(t *testing.T) {
	f := newCheckout(t)
	f.expectFailure("commit origin broken v2; deploy v2", "app is not healthy")
	f.mustRun("commit origin three v3; mv origin away")
	f.expectOutput("deploy v1 2>/dev/null", "cannot reach origin, using this host's copy")
	f.expectFailure("deploy v3", "does not appear to be a git repository")
	f.expectOutput("cat answer", "one")
}

func TestGitRecipeLeavesAHealthyHostAlone(t *testing.T) {
	f := newCheckout(t)
	f.mustRun("deploy v1; mv origin away; deploy v1")
	f.expectOutput("cat restarts", "restart")
}

func TestGitRecipeRefusesADeletedTag(t *testing.T) {
	f := newCheckout(t)
	f.expectFailure("git -C origin tag -d v1; deploy v1", "couldn't find remote ref")
	f.expectOutput("cat answer", "one")
}
