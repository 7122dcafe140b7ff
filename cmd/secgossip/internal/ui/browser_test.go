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

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/internal/test/browser"
	"github.com/secgossip/secgossip/internal/test/hostiletext"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// console is a browser with a page whose view a test can replace. Each check waits for a condition.
type console struct {
	*browser.Browser
	url   string
	view  atomic.Pointer[View]
	fired chan string  // names and payloads
	stall sync.RWMutex // blocks each call for the view, and each event, while it is locked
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
	c := &console{Browser: b, fired: make(chan string, 10)}
	page := &Page{
		View: func() View {
			c.stall.RLock()
			defer c.stall.RUnlock()
			return *c.view.Load()
		},
		Runs: func(_ context.Context, host, id, _ string) ([]Run, error) {
			output := []Output{{Source: "stderr", Text: strings.Repeat("line\n", 100) + "written on " + host}}
			run := Run{ID: id, Job: c.view.Load().Values[0].Name, Title: host, Outputs: output, Notes: []string{host}}
			return []Run{{ID: id, Job: "other", Outputs: []Output{{Text: "another job"}}}, run}, nil
		},
		Jobs: func(context.Context) (JobList, error) {
			job := Job{Name: c.view.Load().Values[0].Name, State: "failed", Result: "failed"}
			for _, run := range c.listRuns().Runs {
				job.Hosts = append(job.Hosts, HostState{Node: run.Node, State: run.Result, Detail: run.Reason, Run: run})
			}
			return JobList{Jobs: []Job{job}}, nil
		},
		JobRuns: func(context.Context, string, string) (RunList, error) { return c.listRuns(), nil },
		Event: func(_ context.Context, id, name string) (Event, error) {
			view := c.view.Load()
			event := Event{Name: name, State: "done", Hosts: view.Values[0].Hosts, RunList: c.listRuns()}
			event.MayBeStep = slices.ContainsFunc(view.Changes, func(c cluster.Change) bool {
				return c.ID == id && c.MayBeStep
			})
			return event, nil
		},
		Security: func(_ context.Context, part string) ([]Table, error) {
			if part == "sandbox" {
				return []Table{{Title: "Sandbox layers"}}, nil
			}
			name := c.view.Load().Cluster
			return []Table{
				{Title: "Clients", Columns: []string{"Name", "Grants"}, Rows: slices.Repeat([][]string{{name, "admin"}}, 30)},
				{Title: "Evictions"}, {Title: "Refused calls at " + name, Note: "this needs the grant admin"},
				{Title: fmt.Sprint("Rotated to ", c.view.Load().Key.Epoch)},
			}, nil
		},
		Fire: func(_ context.Context, name, payload string) (string, error) {
			c.fired <- name + " " + payload
			c.stall.RLock()
			defer c.stall.RUnlock()
			if name == "lost" {
				return "", errors.New("event 1 may have been sent")
			}
			return "first", nil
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

// listRuns returns a run for each host of the first value.
func (c *console) listRuns() (list RunList) {
	value := c.view.Load().Values[0]
	for _, h := range value.Hosts {
		list.Runs = append(list.Runs, JobRun{
			Time: value.Time, Node: h.Node, Job: value.Name, Event: value.Name, Client: value.Client,
			Argument: value.Text, Result: h.State, Reason: h.Detail, ID: "first",
		})
	}
	return list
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
		{}, {"hosts"}, {"hosts", host}, {"jobs"}, {"jobs", value}, {"values"}, {"values", value},
		{"changes"}, {"changes", change}, {"cluster"}, {"security"}, {"log"},
	} {
		c.Evaluate(fmt.Sprintf("location.hash = '#/' + %q + '/' + encodeURIComponent(%q)", parts[0], parts[1]))
		c.Await(fmt.Sprintf("document.querySelector('.view').rowKey === %q", parts[0]+","+parts[1]))
		c.Await("!/Asking|Not found/.test(document.body.textContent)")
		c.Await(condition)
	}
}

// rolloutView returns a cluster in which deploy v2 has failed on web-2, nine hours ago.
func rolloutView(clusterName string, hosts int, isRolledBack bool) View {
	view := View{Cluster: clusterName, Node: "web-1", SeenAt: time.Now(), Log: []string{"level=WARN raw"}}
	night := time.Now().Add(-9 * time.Hour)
	value := Value{Name: "deploy", Text: "v1", Client: "ci", Time: night, State: "done", Result: "done on all"}
	for i := range hosts {
		name := fmt.Sprint("web-", i+1)
		view.Hosts = append(view.Hosts, Host{
			Name: name, Status: "alive", Detail: "alive", IsExpected: true, Address: "192.0.2.1:7946",
			Place: &Place{Vector: []float64{float64(i%2) / 20, 0}},
			Tags:  map[string]string{"role": []string{"web", "webcache"}[i%2]},
		})
		value.Hosts = append(value.Hosts, HostState{Node: name, State: "done", Detail: "done", Runs: "v1"})
	}
	if !isRolledBack {
		value.Hosts[0], value.Hosts[1] = HostState{Node: "web-2", State: "failed", Runs: "unknown"}, value.Hosts[0]
		value.State, value.Result = "failed", "failed on web-2"
		view.Problems = []Problem{
			{What: "web-2: value deploy is not completed", Next: "run `get`", Nodes: []string{"web-2"}},
		}
	}
	PlaceHosts(view.Hosts)
	view.Values = []Value{value}
	view.Changes = []cluster.Change{
		{ID: "broken", Text: "v2", State: "failed", Result: "failed on web-2", MayBeStep: true},
		{ID: "step", Text: "v2", State: "done", Result: "done on web-1", MayBeStep: true},
		{ID: "first", Text: "https://example.com/" + strings.Repeat("long/", 90) + "page-17", State: "done"},
	}
	for i := range view.Changes {
		view.Changes[i].Kind, view.Changes[i].Name, view.Changes[i].Time = cluster.KindEvent, "deploy", night
	}
	return view
}

func TestPageWorksInABrowser(t *testing.T) {
	c := openConsole(t)
	showHostsKeyAndEvents(c)
	nameMissingGrants(c)
	followFailureAndRollback(c)
	showRotationWithItsKey(c)
	reportStalledConnection(c)
	showNoStepInGreen(c)
	searchManyHostsOnAPhone(c)
	showHostileTexts(c)
	showFailedHostsOnTheMap(c)
	fireEachEventOnce(t, c)
}

// reportStalledConnection lets a call hang with an open connection, after a view that is already 10 s old.
func reportStalledConnection(c *console) {
	view := rolloutView("stalled", 3, true)
	view.Age = 10
	c.load(view, 1280)
	c.awaitText("h1", "All is well")
	c.Evaluate(`(real => (window.setTimeout = (f, delay) => real(() => {
		const wasStale = document.querySelector('.stale');
		f();
		if (!wasStale && document.querySelector('.stale')) window.waited = delay;
	}, (window.hasTimer = true) && delay)))(setTimeout)`)
	c.Await("window.hasTimer")
	c.stall.Lock()
	c.awaitText("main", "This is the last known state")
	c.Await("!document.body.textContent.includes('All is well') && 10000 + waited < 15000")
	c.stall.Unlock()
	c.awaitText("h1", "All is well")
}

// fireEachEventOnce clicks again during the call, and after its error.
func fireEachEventOnce(t *testing.T, c *console) {
	view := rolloutView("form", 3, true)
	view.CanFire = true
	c.load(view, 1280)
	fillForm := func(name, payload string) {
		c.openTab("Changes")
		c.Await("document.querySelector('form').textContent === 'NamePayloadFire on all hosts'")
		c.activate("summary", "Fire an event")
		c.TabTo("[name=name]", "")
		c.Type(name)
		c.TabTo("[name=payload]", "")
		c.Paste(payload)
	}
	fillForm("lost", "x")
	c.Click("form button", 1)
	c.awaitText("output.bad", "may have been sent")
	c.Click("form button", 2)
	c.openTab("Hosts")

	payload := " two\nlines " + strings.Repeat("ü", 20_000)
	fillForm("deploy", payload)
	c.stall.Lock()
	c.Click("form button", 1)
	c.Click("form button", 1)
	c.Evaluate("window.form = document.querySelector('form')")
	c.stall.Unlock()
	c.Await("location.hash === '#/changes/first?name=deploy' && [...new FormData(form).values()].join() === ','")
	c.awaitText("h1", "deploy")

	var got []string
	for len(c.fired) > 0 {
		got = append(got, <-c.fired)
	}
	if expected := []string{"lost x", "deploy " + payload}; !slices.Equal(got, expected) {
		t.Errorf("got the events %.40q, expected %.40q", got, expected)
	}
}

func showFailedHostsOnTheMap(c *console) {
	view := rolloutView("map", 3, true)
	view.Hosts[1].Status, view.Hosts[1].Detail = "failed", "failed"
	c.load(view, 1280)
	c.openTab("Hosts")
	c.activate("th button", "Status")
	c.awaitText("th[aria-sort]", "Status")
	c.awaitText("tbody tr", "web-2failed")
	c.openTab("Cluster")
	c.awaitText(".map .unknown", "all live hosts are near each other")
	c.Type("/web-2")
	c.Await("document.querySelector('.map .tags').textContent === 'web-2failed'")
	c.followLink(".map a", "web-2")
	c.awaitText(".runs", "web-2 is not answering")
}

// showRotationWithItsKey checks that the tables of the page Security follow the key, and survive a lost agent.
func showRotationWithItsKey(c *console) {
	view := rolloutView("rotation", 3, true)
	view.Key = Key{Epoch: 1, CreatedAt: time.Now()}
	c.load(view, 1280)
	c.openTab("Security")
	c.awaitText("main", "Rotated to 1")
	view.Key.Epoch = 2
	c.view.Store(&view)
	c.awaitText(".key", "Key 2")
	c.awaitText("main", "Rotated to 2")
	lost := view
	lost.Failure = "no answer"
	c.view.Store(&lost)
	c.awaitText(".stale", "Rotated to 2")
}

func showNoStepInGreen(c *console) {
	c.load(rolloutView("steps", 3, true), 390)
	c.awaitCount(".recent .good", 1)
	c.Await(`(end => end.textContent.endsWith('page-17') && end.getBoundingClientRect().right <= innerWidth)(
		document.querySelector('.recent li:has(.good) .release > :last-child'))`)
	c.Evaluate("location.hash = '#/changes/step'")
	c.awaitText(".heading .badge.soft", "Done")
	c.Evaluate("location.hash = '#/changes/first'")
	c.awaitText(".heading .badge.good", "Done")
}

func followFailureAndRollback(c *console) {
	c.load(rolloutView("shop", 3, false), 1280)
	c.Await("!location.href.includes('key')")
	c.awaitText(".health", "web-2: value deploy is not completed")
	c.Await("document.querySelector('h3 a').offsetHeight < 32") // the name has one line
	c.awaitText(".releases", "Failed on web-2.")
	c.Await("!document.body.textContent.includes('level=WARN')")
	c.followLink("h3 a", "deploy")
	c.awaitText(".problems", "run `get`")
	c.awaitCount("code", 0)

	c.openTab("Jobs")
	c.awaitText(".jobs .hosts", "web-2web-1web-3")
	c.Type("/web-2")
	c.awaitCount(".jobs .host", 1)
	c.followLink(".jobs .hosts a", "web-2")
	c.awaitCount(".run[open]", 1)
	c.awaitText(".run[open] .what", "deploy")
	c.awaitText(".run[open] pre", "written on web-2")
	c.Await(`(pre => {
		const range = new Range(), text = pre.firstChild;
		range.setStart(text, text.length - 1);
		range.setEnd(text, text.length);
		return pre.scrollHeight > pre.clientHeight &&
			range.getBoundingClientRect().top < pre.getBoundingClientRect().bottom;
	})(document.querySelector('.run[open] pre'))`)
	c.followLink("main a", "web-2")
	c.awaitText("h1", "web-2")
	c.Evaluate("(window.isOld = true, location.reload())")
	c.Await("!window.isOld && document.title === '(1) web-2 · shop'")
	c.Evaluate("history.back()")
	c.awaitText("h1", "deploy https")

	// An update keeps the focus.
	c.openTab("Overview")
	c.awaitText("h1", "1 problem")
	c.TabTo(".recent li a", "deploy v2")
	c.view.Store(new(rolloutView("shop", 3, true)))
	c.awaitText("h1", "All is well")
	c.Await("document.activeElement.closest('li').textContent.includes('Failed on web-2.')")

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

func searchManyHostsOnAPhone(c *console) {
	c.load(rolloutView("fleet", 500, false), 390)
	c.awaitText(".members .more", "492 left")
	c.Await("document.querySelector('.key').getBoundingClientRect().bottom < innerHeight")
	c.activate(".members .more", "")
	c.Await("document.activeElement.textContent === 'web-9'")
	c.visitAllViews("web-2", "deploy", "first", "document.documentElement.scrollWidth <= innerWidth")

	c.openTab("Cluster")
	c.awaitText("h1", "Cluster")
	c.awaitCount(".dot", 500)
	c.Type("/web-49")
	c.awaitCount(".map button", 11)
	c.TabTo(".map a", "web-498")
	c.activate(".map button", "")
	c.awaitText(".map", "from web-498.")
	c.awaitText(".map", "web-4950.0 msweb-4900.0 msweb-49150.0 ms")
	c.Await("document.querySelector('.dot.selected').getBoundingClientRect().right < innerWidth")

	c.openTab("Hosts")
	c.awaitCount("tbody tr", 50)
	c.awaitText("tbody tr", "web-2aliveunknownFailed")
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
	c.Evaluate("location.hash = '#/hosts?q=role%3Dweb'")
	c.awaitText("[role=status]", "250 of 500 hosts")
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
		Values:      []Value{{Name: attack, Text: long, Client: attack, Time: now, Result: attack}},
		Key:         Key{Epoch: 1, CreatedAt: now, Keeper: attack, HostCount: 1, UnconfirmedNodes: []string{attack}},
		Authorities: []Authority{{Name: attack, ExpiresAt: now}},
		Changes:     []cluster.Change{{ID: attack, Kind: cluster.KindEvent, Name: attack, Text: long, Client: attack, Time: now}},
	}
	view.Values[0].Hosts = []HostState{{Node: attack, State: "failed", Runs: long, Detail: attack}}
	c.load(view, 390)
	c.visitAllViews(attack, attack, attack, fmt.Sprintf("document.querySelector('main').textContent.includes(%q) && "+
		"!document.querySelector('main img, b') && !window.isCaught && "+
		"document.documentElement.scrollWidth <= innerWidth", attack))
}
