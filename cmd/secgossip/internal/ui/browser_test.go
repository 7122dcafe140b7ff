package ui

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/hostiletext"
)

// browser controls a headless Chromium through the DevTools protocol on a pipe.
type browser struct {
	t       *testing.T
	writer  io.Writer
	reader  *bufio.Reader
	session string
	number  int
}

func openBrowser(t *testing.T) *browser {
	if testing.Short() {
		t.Skip("starts a browser")
	}
	program, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("there is no chromium: apt-get install chromium")
	}
	commands, to, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	from, answers, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"--headless", "--remote-debugging-pipe", "--user-data-dir=" + t.TempDir(), "--disable-gpu", "--disable-quic",
		"--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage"}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // Chromium does not start as root without this flag
	}
	cmd := exec.Command(program, args...)
	cmd.ExtraFiles = []*os.File{commands, answers} // file descriptors 3 and 4
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	commands.Close()
	answers.Close()
	b := &browser{t: t, writer: to, reader: bufio.NewReader(from)}
	t.Cleanup(func() {
		b.session = ""
		b.call("Browser.close", nil)
		_ = cmd.Wait() // Chromium may exit with a signal
		to.Close()
		from.Close()
	})
	stuck := time.AfterFunc(3*time.Minute, func() { _ = cmd.Process.Kill() })
	t.Cleanup(func() { stuck.Stop() })
	target := b.call("Target.createTarget", map[string]any{"url": "about:blank"})["targetId"]
	b.session = b.call("Target.attachToTarget", map[string]any{"targetId": target, "flatten": true})["sessionId"].(string)
	return b
}

// call sends a command and returns its result.
func (b *browser) call(method string, params map[string]any) map[string]any {
	b.t.Helper()
	b.number++
	message := map[string]any{"id": b.number, "method": method, "params": params}
	if b.session != "" {
		message["sessionId"] = b.session
	}
	raw, err := json.Marshal(message)
	if err != nil {
		b.t.Fatal(err)
	}
	if _, err := b.writer.Write(append(raw, 0)); err != nil {
		b.t.Fatal(err)
	}
	for {
		raw, err := b.reader.ReadBytes(0)
		if err != nil {
			b.t.Fatalf("%s: %v", method, err)
		}
		var answer struct {
			ID     int
			Result map[string]any
			Error  any
		}
		if err := json.Unmarshal(bytes.TrimSuffix(raw, []byte{0}), &answer); err != nil {
			b.t.Fatal(err)
		}
		if answer.ID != b.number {
			continue // skip DevTools events
		}
		if answer.Error != nil {
			b.t.Fatalf("%s: %v", method, answer.Error)
		}
		return answer.Result
	}
}

// eval returns the value of an expression on the page.
func (b *browser) eval(expression string) any {
	b.t.Helper()
	result := b.call("Runtime.evaluate", map[string]any{"expression": expression, "returnByValue": true})
	if wrong := result["exceptionDetails"]; wrong != nil {
		b.t.Fatalf("%s: %v", expression, wrong)
	}
	return result["result"].(map[string]any)["value"]
}

// await waits until an expression is true.
func (b *browser) await(expression string) {
	b.t.Helper()
	for begin := time.Now(); b.eval("Boolean("+expression+")") != true; time.Sleep(20 * time.Millisecond) {
		if time.Since(begin) > 20*time.Second {
			b.t.Fatalf("%s does not come true; the page says: %v", expression, b.eval("document.body.innerText"))
		}
	}
}

// press types one key.
func (b *browser) press(key string) {
	text := map[string]string{"Enter": "\r", "Tab": "", "ArrowRight": ""}
	typed, named := text[key]
	if !named {
		typed = key
	}
	code := map[string]int{"Enter": 13, "Tab": 9, "ArrowRight": 39}[key]
	b.call("Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "key": key, "text": typed, "windowsVirtualKeyCode": code})
	b.call("Input.dispatchKeyEvent", map[string]any{"type": "keyUp", "key": key, "windowsVirtualKeyCode": code})
}

// tabTo presses Tab until the JavaScript expression there is true.
func (b *browser) tabTo(there string) {
	b.t.Helper()
	for range 20 {
		if b.press("Tab"); b.eval(there) == true {
			return
		}
	}
	b.t.Fatalf("Tab does not lead to where %s", there)
}

// resize sets the width of the window, in pixels.
func (b *browser) resize(width int) {
	b.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false})
}

// member returns a member in the JSON form that `secgossip ui` sends to the page.
func member(name string, x float64) map[string]any {
	return map[string]any{
		"name": name, "addr": "192.0.2.1", "port": 7946, "status": "alive", "presence": "alive", "epoch": 7, "tags": map[string]string{"role": name}, "until": "2027-01-02T00:00:00Z", "rtt_s": 0.002,
		"place": map[string]any{"x": x, "y": 0, "vector": []float64{x, 0}, "height": 0.001},
	}
}

// open serves a page until the test ends, loads it in the browser, and returns its URL.
func (b *browser) open(t *testing.T, page *Page) (url string) {
	b.t = t
	listener, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	url = page.URL(listener)
	serving.Go(func() {
		if err := page.Serve(ctx, listener); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(serving.Wait)
	t.Cleanup(stop)
	b.call("Page.navigate", map[string]any{"url": url})
	return url
}

func TestPageWorksInABrowser(t *testing.T) {
	b := openBrowser(t)
	t.Run("hostile texts", func(t *testing.T) { showHostileTexts(t, b) })
	t.Run("many members on a telephone", func(t *testing.T) { findMembersByKeyboard(t, b) })
	t.Run("the last day", func(t *testing.T) { showLastDay(t, b) })
	b.t = t
}

// showLastDay checks that the first screen names a failed event with its host and time, and that the timeline shows
// when a host was down.
func showLastDay(t *testing.T, b *browser) {
	b.t = t
	now := time.Now().UTC()
	ago := func(hours int) time.Time { return now.Add(-time.Duration(hours) * time.Hour) }
	change := func(kind string, hours int) any {
		return map[string]any{"seen": ago(hours), "type": kind, "text": kind, "members": []any{map[string]string{"name": "web-3"}}}
	}
	for _, width := range []int{390, 1280} {
		b.resize(width)
		b.open(t, &Page{View: func() any {
			return map[string]any{
				"health":  map[string]any{"cluster": fmt.Sprint(width), "members": map[string]int{"alive": 3}},
				"members": []any{member("web-1", 0), member("web-2", 0), member("web-3", 0)},
				"events": []any{
					change("member-join", 3), change("member-failed", 9),
					map[string]any{"seen": ago(20), "type": "user", "event_id": "1", "text": "user deploy by ops: v2", "title": "deploy v2"},
				},
				"outcomes": map[string]any{"1": []any{map[string]any{"node": "web-1", "runs": 1}, map[string]any{"node": "web-2", "runs": 1, "failures": 1}}},
				"values":   []any{map[string]any{"id": "2", "name": "motd", "value": "hi", "set_at": ago(1), "hosts": []any{map[string]string{"node": "web-1", "state": "failed"}}}},
				"missed":   "", "problem": "", "authorities": []any{}, "refused": []any{}, "may": []any{},
			}
		}})
		b.await(fmt.Sprintf("document.title === '%d'", width))
		for id, want := range map[string][]string{
			"failed":   {"set motd hi Failed on web-1.", ago(20).Format(time.TimeOnly) + " UTC deploy v2 Failed on web-2."},
			"timeline": {ago(9).Format(time.TimeOnly) + ", returned ", ago(3).Format(time.TimeOnly)},
		} {
			got, _ := b.eval(fmt.Sprintf("document.getElementById(%q).textContent", id)).(string)
			if !strings.Contains(got, want[0]) || !strings.Contains(got, want[1]) {
				t.Errorf("%d pixels: #%s has %q, want %q", width, id, got, want)
			}
		}
		// The axis has 30 hours.
		if got := b.eval("Math.round(parseFloat(document.querySelector('rect.failed').getAttribute('width')))"); got != 20.0 {
			t.Errorf("%d pixels: the bar of 6 hours takes %v percent of the axis, want 20", width, got)
		}
		if b.eval("document.getElementById('timeline').getBoundingClientRect().bottom < innerHeight && document.documentElement.scrollWidth <= innerWidth") != true {
			t.Errorf("%d pixels: the timeline does not fit on the first screen", width)
		}
	}
}

func showHostileTexts(t *testing.T, b *browser) {
	// These strings try to inject HTML.
	attacks := []string{`<img src=x onerror="document.title='caught'">`, `"><script>document.title='caught'</script>`, "</script><b>x</b>"}
	attacks = append(attacks, hostiletext.Texts(7, 100, "canary")...)
	long := member("a", 0)
	long["tags"] = map[string]string{"note": strings.Repeat("x", 4000)}
	var fired sync.Map
	page := &Page{
		View: func() any {
			events := []map[string]any{}
			for i, text := range attacks {
				events = append(events, map[string]any{"seen": "2026-01-02T03:04:05Z", "type": "user", "event_id": fmt.Sprint(i), "text": text})
			}
			return map[string]any{
				"health":  map[string]any{"cluster": "demo", "node": "a", "members": map[string]int{"alive": 2}, "epoch": 7, "age_s": 60, "warnings": []any{map[string]string{"what": attacks[0], "next": attacks[1]}}},
				"members": []any{long, member("b", 0.05), member(attacks[0], 0.1)}, "events": events,
				"outcomes": map[string]any{"0": []any{map[string]any{"node": "a", "runs": 1, "failures": 1}, map[string]any{"node": "b", "runs": 1}}},
				"failing":  []any{map[string]any{"nodes": attacks[:1], "event": attacks[1], "result": attacks[2], "output": strings.Join(attacks, "\n"), "notes": attacks, "begin": "2026-01-02T03:04:05Z"}},
				"missed":   "", "problem": "", "authorities": []any{}, "refused": attacks[:3], "may": []string{"event"},
			}
		},
		Do: func(_ context.Context, action string, input map[string]string) (string, error) {
			fired.Store(action+" "+input["name"]+" "+input["payload"], true)
			return "sent", nil
		},
	}
	url := b.open(t, page)
	b.await("document.querySelectorAll('#events li').length > 10")
	for b.eval("document.getElementById('more-events').hidden") != true {
		b.eval("document.getElementById('more-events').click()")
	}
	if shown := b.eval("document.querySelectorAll('#events li').length"); shown != float64(len(attacks)) {
		t.Errorf("%v events are shown, want %d", shown, len(attacks))
	}
	if b.eval("location.href") == url {
		t.Error("the key stays in the address bar")
	}
	if title := b.eval("document.title"); title != "demo" {
		t.Errorf("a text became a script: the title is %v", title)
	}
	if inside := b.eval("document.querySelectorAll('main img, main script, main b').length"); inside != 0.0 {
		t.Errorf("%v elements came out of texts", inside)
	}
	if text, _ := b.eval("document.querySelector('#events li').textContent").(string); !strings.Contains(text, attacks[0]) || !strings.Contains(text, "Failed on a. Ran on b.") {
		t.Errorf("the first event is %q", text)
	}

	// Tags of 4 KiB take at most three lines, and can be scrolled.
	if high, _ := b.eval("document.querySelector('#members tr').offsetHeight").(float64); high == 0 || high > 100 {
		t.Errorf("a member with long tags is %v pixels high", high)
	}
	if b.eval("document.querySelector('#members .tags').scrollHeight > 200") != true {
		t.Error("its tags are not there")
	}

	// Use only the keyboard to select a member on the map and to fire an event.
	b.tabTo("document.activeElement.getAttribute('aria-label') === 'a'")
	b.press("Enter")
	b.await("document.getElementById('near').textContent.startsWith('From a: b 52.0 ms')")
	b.tabTo("document.activeElement.name === 'name'")
	b.press("x")
	b.press("Tab")
	b.press("y")
	b.press("Enter")
	b.await("document.querySelector('output').textContent === 'sent'")
	if _, ok := fired.Load("event x y"); !ok {
		t.Error("the event was not fired as it was typed")
	}

	// The text must contrast with the background in both color schemes.
	for _, scheme := range []string{"light", "dark"} {
		b.call("Emulation.setEmulatedMedia", map[string]any{"features": []any{map[string]string{"name": "prefers-color-scheme", "value": scheme}}})
		brightness := func(property string) float64 {
			value, _ := b.eval(fmt.Sprintf("getComputedStyle(document.body).%s.match(/\\d+/g).slice(0, 3).reduce((sum, part) => sum + Number(part), 0)", property)).(float64)
			return value
		}
		text, back := brightness("color"), brightness("backgroundColor")
		if dark := back < text; dark != (scheme == "dark") || max(text, back)-min(text, back) < 400 {
			t.Errorf("%s: text has a brightness of %v on %v", scheme, text, back)
		}
	}
}

// findMembersByKeyboard checks that a user can search and sort the members of a large cluster with the
// keyboard.
func findMembersByKeyboard(t *testing.T, b *browser) {
	var members []any
	for i := range 4096 {
		one := member(fmt.Sprintf("web-%d", i+1), 0)
		one["rtt_s"] = float64(4096-i) / 1e6
		members = append(members, one)
	}
	away := members[0].(map[string]any)
	away["name"], away["status"], away["presence"] = "database", "failed", "failed (not seen since this agent started) since 2026-01-02 03:04 UTC"
	b.resize(390)
	b.open(t, &Page{View: func() any {
		return map[string]any{
			"health": map[string]any{
				"cluster": "demo", "members": map[string]int{"alive": 4095, "failed": 1},
				"warnings": []any{map[string]string{"what": "no answer from database", "next": "run `systemctl status` there"}, map[string]string{"what": "odd ` one", "next": ""}},
			},
			"members": members, "events": []any{}, "failing": []any{}, "missed": "", "problem": "", "authorities": []any{}, "refused": []any{}, "may": []any{},
		}
	}})
	b.await("document.querySelectorAll('#members tr').length === 50")
	first := "document.querySelector('#members tr').innerText.replace(/\\s+/g, ' ')"
	if text, _ := b.eval(first).(string); !strings.HasPrefix(text, "database failed (not seen since this agent started) since 2026-01-02 03:04 UTC 192.0.2.1:7946 ") {
		t.Errorf("the first member is %q", text)
	}
	if since := b.eval("document.querySelector('.since').textContent"); since != "since 2026-01-02 03:04 UTC" {
		t.Errorf("it is away %q", since)
	}
	if code := b.eval("[...document.querySelectorAll('#problems code')].map(code => code.textContent).join()"); code != "systemctl status" {
		t.Errorf("%q is shown as code", code)
	}
	if b.eval("document.getElementById('map').closest('section').hidden") != true {
		t.Error("there is a map of members that are all near each other")
	}
	if b.eval("document.documentElement.scrollWidth > innerWidth") == true {
		t.Error("the page is wider than the window")
	}

	b.tabTo("document.activeElement.id === 'search'")
	for _, letter := range "WEB-40 192.0.2" {
		b.press(string(letter))
	}
	b.await("document.getElementById('found').textContent === '108 of 4,096 members'")
	b.tabTo("document.activeElement.textContent === 'Name'")
	b.press("ArrowRight")
	b.await("document.querySelector('.wide').scrollLeft > 0")
	b.press("Enter")
	b.await(first + ".startsWith('web-40 ')")
	b.press("Enter")
	b.await(first + ".startsWith('web-4096 ')")
	b.tabTo("document.activeElement.textContent === 'Round trip'")
	b.press("Enter")
	b.await(first + ".startsWith('web-4096 ') && document.querySelector('[aria-sort=ascending]').textContent === 'Round trip'")
	b.tabTo("document.activeElement.id === 'more-members'")
	b.press("Enter")
	b.await("document.querySelectorAll('#members tr').length === 100")
}
