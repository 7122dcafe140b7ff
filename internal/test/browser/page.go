package browser

import (
	"errors"
	"fmt"
	"time"
)

// Visit opens an address in the tab.
func (b *Browser) Visit(url string) { b.call("Page.navigate", params{"url": url}, nil) }

// Resize sets the size of the window in CSS pixels, and the number of device pixels for each.
func (b *Browser) Resize(width, height int, scale float64) {
	size := params{"width": width, "height": height, "deviceScaleFactor": scale, "mobile": false}
	b.call("Emulation.setDeviceMetricsOverride", size, nil)
}

// SetColorScheme makes the user prefer "light" or "dark".
func (b *Browser) SetColorScheme(scheme string) {
	features := []params{{"name": "prefers-color-scheme", "value": scheme}}
	b.call("Emulation.setEmulatedMedia", params{"features": features}, nil)
}

// Evaluate returns the value of a JavaScript expression as text, or the text of its exception. It returns "" while
// the tab changes its page.
func (b *Browser) Evaluate(expression string) string {
	if b.err != nil {
		return ""
	}
	var answer struct{ Result struct{ Value string } }
	script := "try { String(" + expression + ") } catch (error) { String(error) }"
	b.call("Runtime.evaluate", params{"expression": script}, &answer)
	if _, isRefused := errors.AsType[refusal](b.err); isRefused {
		b.err = nil
	}
	return answer.Result.Value
}

// Await waits until a JavaScript expression is true.
func (b *Browser) Await(expression string) {
	for begin := time.Now(); b.err == nil; time.Sleep(20 * time.Millisecond) {
		got := b.Evaluate("Boolean(" + expression + ")")
		if got == "true" {
			return
		}
		if time.Since(begin) > patience/2 {
			b.err = fmt.Errorf("%s: got %s, want true; the page shows: %.2000s",
				expression, got, b.Evaluate("document.body.innerText"))
		}
	}
}

// Type types each character of a text.
func (b *Browser) Type(text string) {
	for _, character := range text {
		b.pressKey(string(character), string(character), 0)
	}
}

// Paste inserts a text into the focused element at once.
func (b *Browser) Paste(text string) { b.call("Input.insertText", params{"text": text}, nil) }

// Click clicks the middle of the first element for a CSS selector. count is 2 for the second click of a double click.
func (b *Browser) Click(selector string, count int) {
	var x, y float64
	box := b.Evaluate(fmt.Sprintf(`(box => [box.x + box.width / 2, box.y + box.height / 2].join(' '))(
		document.querySelector(%q).getBoundingClientRect())`, selector))
	if _, err := fmt.Sscan(box, &x, &y); err != nil && b.err == nil {
		b.err = fmt.Errorf("cannot click %s: %s", selector, box)
	}
	for _, kind := range []string{"mousePressed", "mouseReleased"} {
		event := params{"type": kind, "x": x, "y": y, "button": "left", "clickCount": count}
		b.call("Input.dispatchMouseEvent", event, nil)
	}
}

// PressEnter presses the key Enter.
func (b *Browser) PressEnter() { b.pressKey("Enter", "\r", 13) }

// TabTo presses Tab until the focused element matches a CSS selector and contains a text.
func (b *Browser) TabTo(selector, text string) {
	const maxPresses = 100
	isThere := fmt.Sprintf("document.activeElement.matches(%q) && document.activeElement.textContent.includes(%q)",
		selector, text)
	for range maxPresses {
		b.pressKey("Tab", "", 9)
		if b.err != nil || b.Evaluate(isThere) == "true" {
			return
		}
	}
	b.err = fmt.Errorf("the key Tab does not lead to %s with %q", selector, text)
}

func (b *Browser) pressKey(key, text string, code int) {
	for _, kind := range []string{"keyDown", "keyUp"} {
		event := params{"type": kind, "key": key, "text": text, "windowsVirtualKeyCode": code}
		b.call("Input.dispatchKeyEvent", event, nil)
	}
}

// Screenshot returns the content of the window as PNG.
func (b *Browser) Screenshot() []byte {
	var answer struct{ Data []byte }
	b.call("Page.captureScreenshot", nil, &answer)
	return answer.Data
}
