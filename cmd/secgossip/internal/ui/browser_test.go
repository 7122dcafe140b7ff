package ui

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/internal/test/browser"
	"github.com/secgossip/secgossip/internal/test/hostiletext"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// console is a browser with a page whose view a test can replace. Each check waits for a condition.
type console struct {
	*browser.Browser
	url   string
	view  atomic.Pointer[View]
	fired atomic.Pointer[string]
	stall sync.RWMutex // blocks each call for the view while it is locked
}

func openConsole(t *testing.T) *console {
	if testing.Short() {
		t.Skip("starts a browser")
	}
	b, err := browser.Open(t.TempDir())
	if errors.Is(err, browser.ErrNotInstalled) {
		missing.Skipf(t, "%v", err)
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	listener, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &console{Browser: b}
	page := &Page{
		View: func() View {
			c.stall.RLock()
			defer c.stall.RUnlock()
			return *c.view.Load()
		},
		Runs: func(_ context.Context, host, id string) ([]Run, error) {
			output := []Output{{Source: "stderr", Text: "written on " + host}}
			return []Run{{ID: id, Title: host, Begin: time.Now(), Outputs: output, Notes: []string{host}}}, nil
		},
		PastRuns: func(context.Context, string) Table { return Table{Title: "Past runs of jobs"} },
		Security: func(context.Context) []Table {
			name := c.view.Load().Cluster
			return []Table{
				{Title: "Clients", Columns: []string{"Name", "Grants"}, Rows: slices.Repeat([][]string{{name, "admin"}}, 30)},
				{Title: "Evictions"}, {Title: "Refused calls at " + name, Note: "this needs the grant admin"},
				{Title: fmt.Sprint("Rotated to ", c.view.Load().Key.Epoch)},
			}
		},
		Do: func(_ context.Context, action string, input map[string]string) (string, error) {
			c.fired.Store(new(action + " " + input["name"] + " " + input["payload"]))
			return "sent", nil
		},
	}
	c.url = page.URL(listener)
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := page.Serve(t.Context(), listener); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(serving.Wait)
	return c
}

// load opens the page for a view with a new name of the cluster.
func (c *console) load(view View, width int) {
	c.view.Store(&view)
	c.Resize(width, 844, 1)
	c.Visit(c.url)
	c.awaitText(".brand", view.Cluster)
}

// awaitText waits until the first element for a CSS selector contains a text.
func (c *console) awaitText(selector, text string) {
	c.Await(fmt.Sprintf("document.querySelector(%q).textContent.includes(%q)", selector, text))
}

func (c *console) awaitCount(selector string, count int) {
	c.Await(fmt.Sprintf("document.querySelectorAll(%q).length === %d", selector, count))
}

// activate uses the keyboard to activate an element.
func (c *console) activate(selector, text string) {
	c.TabTo(selector, text)
	c.PressEnter()
}

// followLink activates a link, and waits until the new view has the focus.
func (c *console) followLink(selector, text string) {
	c.activate(selector, text)
	c.Await("document.activeElement.id === 'main'")
}

// openTab uses the keyboard to open a view, beginning at the top of the page.
func (c *console) openTab(title string) {
	c.Evaluate("document.getElementById('skip').focus()")
	c.followLink("nav a", title)
}

// visitAllViews checks a JavaScript condition in each view, including those of one host, one value and one change.
func (c *console) visitAllViews(host, value, change, condition string) {
	for _, parts := range [][2]string{
		{}, {"hosts"}, {"hosts", host}, {"values"}, {"values", value}, {"changes"}, {"changes", change},
		{"cluster"}, {"security"}, {"log"},
	} {
		c.Evaluate(fmt.Sprintf("location.hash = '#/' + %q + '/' + encodeURIComponent(%q)", parts[0], parts[1]))
		c.Await(fmt.Sprintf("document.querySelector('.view').rowKey === %q", parts[0]+","+parts[1]))
		c.Await("!/Asking|Not found/.test(document.body.textContent)")
		c.Await(condition)
	}
}

// rolloutView returns a cluster in which deploy v2 has failed on web-2, nine hours ago.
func rolloutView(cluster string, hosts int, isRolledBack bool) View {
	view := View{Cluster: cluster, Node: "web-1", SeenAt: time.Now(), Log: []string{"level=WARN raw"}}
	night := time.Now().Add(-9 * time.Hour)
	var reports []activity.Change
	var states []activity.HostValue
	run := func(id, node, text string, minute time.Duration, state activity.State) activity.HostValue {
		begin := night.Add(minute * time.Minute)
		reports = append(reports, activity.Change{
			ID: id, Kind: activity.KindValue, Name: "deploy", Text: text, Client: "ci", Time: begin,
			Runs: []activity.Run{{Node: node, ID: id, State: state, Begin: begin, End: begin}},
		})
		return activity.HostValue{Node: node, State: state, Text: text, Since: begin}
	}
	for i := range hosts {
		name := fmt.Sprint("web-", i+1)
		view.Hosts = append(view.Hosts, Host{
			Name: name, Status: "alive", Detail: "alive", IsExpected: true, Address: "192.0.2.1:7946",
			Place: &Place{Vector: []float64{float64(i%2) / 20, 0}},
		})
		latest := run("first", name, "v1", -60, activity.Done)
		if name == "web-2" {
			latest = run("broken", name, "v2", 0, activity.Failed)
		}
		if isRolledBack {
			latest = run("back", name, "v1", 4, activity.Done)
		}
		states = append(states, latest)
	}
	if !isRolledBack {
		view.Problems = []Problem{{What: "web-2: handler 0 failed", Nodes: []string{"web-2"}}}
	}
	PlaceHosts(view.Hosts)
	view.Values = []Release{{Value: activity.Value{Name: "deploy", Text: "v1", Client: "ci", Time: night}}}
	view.Values[0].SetHosts(states)
	if !isRolledBack {
		view.Values[0].FailedChange, view.Values[0].Advice = "broken", "to roll back, run `secgossip set --wait deploy v1`"
	}
	view.Changes = activity.Merge(reports, func(string) bool { return true })
	return view
}

func TestPageWorksInABrowser(t *testing.T) {
	c := openConsole(t)
	showHostsKeyAndEvents(c)
	nameMissingGrants(c)
	followFailureAndRollback(c)
	showRotationWithItsKey(c)
	reportStalledConnection(c)
	formatOnlyOwnCommands(c)
	showRefusedVersion(c)
	searchManyHostsOnAPhone(c)
	showHostileTexts(c)
	if fired := c.fired.Load(); fired == nil || *fired != "event x y" {
		t.Errorf("got the action %v, want the event x with the payload y", fired)
	}
}

// reportStalledConnection lets a call hang with an open connection. The timers of the page run 20 times faster, and
// waited adds up their real delays since the last answer.
func reportStalledConnection(c *console) {
	c.load(rolloutView("stalled", 3, true), 1280)
	c.awaitText("h1", "All is well")
	c.Evaluate(`(real => (window.setTimeout = (f, delay) => real(() => {
		window.waited = [delay, window.waited?.[0] ?? 0];
		f();
	}, delay / 20)))(setTimeout)`)
	c.stall.Lock()
	c.awaitText("main", "This is the last known state")
	c.Await("!document.body.textContent.includes('All is well') && waited[0] + waited[1] <= 15000")
	c.stall.Unlock()
	c.awaitText("h1", "All is well")
}

// showRotationWithItsKey checks that no table of the page Security is older than the key above it.
func showRotationWithItsKey(c *console) {
	view := rolloutView("rotation", 3, true)
	view.Key = Key{Epoch: 1, CreatedAt: time.Now()}
	c.load(view, 1280)
	c.openTab("Security")
	c.awaitText("main", "Rotated to 1")
	view.Key.Epoch = 2
	c.view.Store(&view)
	c.awaitText(".key", "Key 2")
	c.Evaluate("window.withNewKey = document.body.textContent")
	c.Await("!withNewKey.includes('Rotated to 1')")
	c.awaitText("main", "Rotated to 2")
}

func formatOnlyOwnCommands(c *console) {
	const command, foreign = "secgossip --home h set --wait deploy 'a  b'", "`touch  mark`"
	view, rollback := rolloutView("commands", 3, false), "`"+command+"`"
	view.Values[0].Advice, view.ChangesNote = rollback, "see "+foreign
	view.Problems = []Problem{{What: foreign, Next: "run " + foreign + " or " + rollback, Rollback: rollback}}
	c.load(view, 1280)
	c.awaitCount("code", 2) // in the warning, and below the value
	// Like the clipboard, innerText has the spaces that the page shows.
	c.Await(fmt.Sprintf("[...document.querySelectorAll('code')].every(code => code.innerText === %q)", command))
	c.Await(fmt.Sprintf("document.querySelector('.problems .soft').innerText.includes(%q)", foreign))
}

func followFailureAndRollback(c *console) {
	c.load(rolloutView("shop", 3, false), 1280)
	c.Await("!location.href.includes('key')")
	c.awaitText(".health", "web-2: handler 0 failed")
	c.Await("document.querySelector('h3 a').offsetHeight < 32") // the name has one line
	c.awaitText(".releases code", "secgossip set --wait deploy v1")
	c.awaitText(".groups", "v2Failedweb-2v1In syncweb-1web-3")
	c.Await("!document.body.textContent.includes('level=WARN')")

	c.followLink("a", "Show output")
	c.awaitText("pre", "written on web-2")
	c.awaitText(".rollback code", "secgossip set --wait deploy v1")
	c.followLink("main a", "web-2")
	c.awaitText("h1", "web-2")
	c.Evaluate("(window.isOld = true, location.reload())")
	c.Await("!window.isOld && document.title === '(1) web-2 · shop'")
	c.Evaluate("history.back()")
	c.awaitText("h1", "deploy v2")

	// An update keeps the focus.
	c.openTab("Overview")
	c.awaitText("h1", "1 problem")
	c.TabTo(".recent li a", "deploy v2")
	c.view.Store(new(rolloutView("shop", 3, true)))
	c.awaitText("h1", "All is well")
	c.Await("document.activeElement.closest('li').textContent.includes('Failed on web-2. Repaired after 4 min')")
	c.awaitText(".repairs", "deploy v2, 9 h ago. Failed on web-2.")
	c.Await("document.querySelector('.band.bad').offsetWidth > 5")

	c.openTab("Security")
	c.awaitText("tbody tr", "shopadmin")
	c.awaitText("main", "EvictionsNone.")
	c.awaitText("main", "Refused calls at shop")
	c.awaitText("main", "This needs the grant admin.")

	brightness := `getComputedStyle(document.body).%s.match(/\d+/g).reduce((sum, part) => sum + Number(part), 0)`
	difference := fmt.Sprintf(brightness+" - "+brightness, "color", "backgroundColor")
	c.SetColorScheme("dark")
	c.Await(difference + " > 500")
	c.SetColorScheme("light")
	c.Await(difference + " < -500")
}

func showRefusedVersion(c *console) {
	for _, width := range []int{1280, 390} {
		view := rolloutView(fmt.Sprint("refusing-", width), 3, false)
		view.Values[0].SetHosts(nil) // no job has a set: filter
		view.Changes = slices.Insert(view.Changes, 0, activity.Change{
			ID: "typo", Kind: activity.KindValue, Name: "deploy", Text: "v/3", Time: time.Now(), State: activity.NotRun,
			Runs: []activity.Run{{Node: "web-2", State: activity.NotRun, Reason: "refused", Begin: time.Now(), HasNoJob: true}},
		})
		view.Changes[0].Summarize()
		c.load(view, width)
		c.awaitText(".recent", "Not run on web-2 (refused).")
		c.awaitText(".releases", "Show output")
		c.awaitCount(".band", 4)
		c.Await(`[...document.querySelectorAll('.band')].map(band => band.getBoundingClientRect()).every(band => {
			const mark = document.querySelector('.mark svg').getBoundingClientRect();
			return mark.bottom <= band.top || mark.top >= band.bottom;
		})`)
	}
}

func searchManyHostsOnAPhone(c *console) {
	c.load(rolloutView("fleet", 500, false), 390)
	c.awaitText(".groups", "491 more hosts")
	c.awaitText(".members .more", "492 left")
	c.Await("document.querySelector('.key').getBoundingClientRect().bottom < innerHeight")
	c.visitAllViews("web-2", "deploy", "first", "document.documentElement.scrollWidth <= innerWidth")

	c.openTab("Cluster")
	c.awaitText("h1", "Cluster")
	c.activate("g", "web-1 and 249 more")
	c.awaitText(".map .note", "web-2 and 249 more 50.0 ms")

	c.openTab("Hosts")
	c.awaitCount("tbody tr", 50)
	c.awaitText("tbody tr", "web-2alivev2Failed")
	c.Type("/WEB-40 v1")
	c.awaitText("[role=status]", "11 of 500 hosts")
	c.activate("th button", "Host")
	c.PressEnter()
	c.awaitText("tbody tr", "web-409")
	c.followLink("tbody a", "web-409")
	c.awaitText("h1", "web-409")
	c.Evaluate("history.back()")
	c.awaitText("tbody tr", "web-409")
	c.Await("document.querySelector('.search').value === 'WEB-40 v1'")
}

func showHostileTexts(c *console) {
	const attack = `"><img src=x onerror="window.isCaught = true"></script><b>#/?%`
	long := attack + strings.Repeat("x", 4000) + strings.Join(hostiletext.Texts(7, 20, "canary"), "")
	now := time.Now()
	view := View{
		Cluster: attack, Node: attack, SeenAt: now, CanFire: true, Log: []string{long},
		Problems: []Problem{{What: long, Next: "run `" + attack + "`", Nodes: []string{attack}}},
		Hosts: []Host{{
			Name: attack, Status: "alive", Detail: attack, IsExpected: true, Tags: map[string]string{attack: long},
		}},
		Values:      []Release{{Value: activity.Value{Name: attack, Text: long, Client: attack, Time: now}}},
		Key:         Key{Epoch: 1, CreatedAt: now, Keeper: attack, HostCount: 1, UnconfirmedNodes: []string{attack}},
		Authorities: []Authority{{Name: attack, ExpiresAt: now}},
		Changes: activity.Merge([]activity.Change{{
			ID: attack, Kind: activity.KindValue, Name: attack, Text: long, Client: attack, Time: now,
			Runs: []activity.Run{{Node: attack, ID: attack, State: activity.Failed, Reason: attack, Begin: now}},
		}}, func(string) bool { return true }),
	}
	view.Values[0].SetHosts([]activity.HostValue{{Node: attack, State: activity.Failed, Text: long, Reason: attack}})
	c.load(view, 390)
	c.visitAllViews(attack, attack, attack, fmt.Sprintf("document.querySelector('main').textContent.includes(%q) && "+
		"!document.querySelector('main img, b') && !window.isCaught && "+
		"document.documentElement.scrollWidth <= innerWidth", attack))

	c.openTab("Changes")
	c.awaitText("h1", "Changes")
	c.activate("summary", "Fire an event")
	c.TabTo("[name=name]", "")
	c.Type("x")
	c.TabTo("[name=payload]", "")
	c.Type("y")
	c.PressEnter()
	c.awaitText("output", "sent")
}
