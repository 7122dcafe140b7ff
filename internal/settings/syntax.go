package settings

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/secgossip/secgossip/internal/pattern"
	"github.com/secgossip/secgossip/internal/scalar"
)

// syntaxMistakes says what is wrong with a text that is no YAML. Package yaml often notices a
// slip only lines later, so the text is searched for the usual ones first.
func syntaxMistakes(content []byte, err error) []mistake {
	var list *yaml.LoadErrors
	if errors.As(err, &list) && len(list.Errors) > 0 {
		err = list.Errors[0]
	}
	var one *yaml.LoadError
	if !errors.As(err, &one) {
		return []mistake{{0, strings.TrimPrefix(err.Error(), "yaml: ")}}
	}
	if slips := findCommonTypos(content, one.Mark.Line); len(slips) > 0 {
		return slips
	}
	found := mistake{one.Mark.Line, strings.TrimPrefix(one.Message, "yaml: ")}
	if strings.Contains(found.what, "cannot start any token") {
		found.what += "; if it is a tab, indent with spaces; if it is ` or @, put quotes around the text"
	}
	if strings.Contains(found.what, "mapping values are not allowed") || strings.Contains(found.what, "did not find expected") && !strings.HasPrefix(one.ContextMsg, "while parsing a flow") {
		found.what += "; keys of one level begin in the same column, each on a line of its own, and a text with a colon and a blank in it needs quotes"
	}
	// A bracket or a quote that is never closed is noticed at the end.
	begins := strings.HasPrefix(one.ContextMsg, "while scanning") || strings.HasPrefix(one.ContextMsg, "while parsing a flow")
	if begins && one.ContextMark.Line > 0 && one.ContextMark.Line < found.line {
		found = mistake{one.ContextMark.Line, fmt.Sprintf("%s, %s that begins here", found.what, strings.TrimPrefix(one.ContextMsg, "while "))}
	}
	return append(findNoBreakSpaces(content), found)
}

// The keys of a file, and of a handler in it.
var (
	topKeys     = keysOf(reflect.TypeFor[Settings]())
	handlerKeys = keysOf(reflect.TypeFor[HandlerSettings]())
)

// settingLinePattern matches a line with a key and what is behind it.
var settingLinePattern = pattern.New(`^\s*["']?([A-Za-z][A-Za-z_-]*)["']?\s*([:=])(\s*)(.*?)\s*$`)

// findCommonTypos finds known keys without a colon and a blank behind them, up to a line.
func findCommonTypos(content []byte, last int) (slips []mistake) {
	number := 0
	for line := range strings.Lines(string(content)) {
		if number++; number > last || len(slips) > maxMistakes {
			break
		}
		if strings.HasPrefix(strings.TrimSpace(line), "//") {
			slips = append(slips, mistake{number, "a comment begins with #, not with //"})
		}
		part := settingLinePattern().FindStringSubmatch(line)
		if part == nil || !slices.Contains(topKeys, scalar.Fold(part[1])) && !slices.Contains(handlerKeys, scalar.Fold(part[1])) {
			continue
		}
		if part[2] == "=" || part[3] == "" && part[4] != "" {
			content, _, more := strings.Cut(scalar.Trim(part[4]), " ")
			if more {
				content += " ..." // the arguments of a program may be secret
			}
			slips = append(slips, mistake{number, fmt.Sprintf("write `%s: %s`, with a colon and a blank behind the key", part[1], content)})
		}
	}
	return slips
}

// findNoBreakSpaces finds lines with a no-break space, which cannot be seen. It is no blank in YAML.
func findNoBreakSpaces(content []byte) (found []mistake) {
	number := 0
	for line := range bytes.Lines(content) {
		if number++; bytes.ContainsRune(line, '\u00a0') && len(found) < maxMistakes {
			found = append(found, mistake{number, "it has a no-break space, which is no blank here: type a space"})
		}
	}
	return found
}

// rootOfJSON returns the node of a file in JSON. Most of JSON is YAML; characters beyond U+FFFF are
// not if they are written as two escapes, as Python does.
func rootOfJSON(content []byte) (*yaml.Node, bool) {
	if !json.Valid(content) {
		return nil, false
	}
	j := jsonReader{content: content, tokens: json.NewDecoder(bytes.NewReader(content)), line: 1}
	j.tokens.UseNumber()
	root := j.nextValue()
	return root, !j.hasInvalidEscape
}

// jsonReader makes nodes of valid JSON.
type jsonReader struct {
	content          []byte
	tokens           *json.Decoder
	countedBytes     int // bytes of content whose lines were counted
	line             int
	hasInvalidEscape bool // an escape is half a character
}

// nextValue returns the next value, or nil at the end of a list or an object.
func (j *jsonReader) nextValue() *yaml.Node {
	token, err := j.tokens.Token()
	if err != nil {
		return nil
	}
	end := int(j.tokens.InputOffset())
	j.line += bytes.Count(j.content[j.countedBytes:end], []byte("\n"))
	j.countedBytes = end
	node := &yaml.Node{Kind: yaml.ScalarNode, Line: j.line}
	switch token := token.(type) {
	case json.Delim:
		if token == ']' || token == '}' {
			return nil
		}
		node.Kind, node.Tag = yaml.SequenceNode, "!!seq"
		if token == '{' {
			node.Kind, node.Tag = yaml.MappingNode, "!!map"
		}
		for item := j.nextValue(); item != nil; item = j.nextValue() {
			node.Content = append(node.Content, item)
		}
	case string:
		node.Tag, node.Style, node.Value = "!!str", yaml.DoubleQuotedStyle, token
		j.hasInvalidEscape = j.hasInvalidEscape || strings.ContainsRune(token, '\uFFFD')
	case json.Number:
		node.Tag, node.Value = "!!float", token.String()
	case bool:
		node.Tag, node.Value = "!!bool", fmt.Sprint(token)
	case nil:
		node.Tag, node.Value = "!!null", "null"
	}
	return node
}
