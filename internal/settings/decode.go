package settings

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/secgossip/secgossip/internal/pattern"
	"github.com/secgossip/secgossip/internal/scalar"
	"github.com/secgossip/secgossip/internal/serf/config"
)

// maxEntries limits the keys and list items of a settings file. The maximum of 1,024 handlers with all their
// settings needs 40,000. Each use of a YAML alias counts again, so that a small file cannot expand without
// limit.
const maxEntries = 50_000

// decoder converts the YAML nodes of a settings file to Settings, and collects all mistakes. Its time and
// memory are linear in the size of the file.
type decoder struct {
	mistakes    []mistake
	entries     int
	size        int  // total size of the decoded strings in bytes
	isOverLimit bool // maxEntries or maxFile was exceeded
}

func (d *decoder) noteMistake(node *yaml.Node, format string, args ...any) {
	d.mistakes = append(d.mistakes, mistake{node.Line, fmt.Sprintf(format, args...)})
}

// countText counts an entry of the given size and reports whether the limits still hold. Only aliases can
// make the total size exceed the file size.
func (d *decoder) countText(node *yaml.Node, size int) bool {
	if d.isOverLimit {
		return false
	}
	d.entries++
	d.size += size
	if d.isOverLimit = d.entries > maxEntries || d.size > maxFile; d.isOverLimit {
		d.noteMistake(node, "too many settings: a file has at most %d entries, and with its aliases %d bytes", maxEntries, maxFile)
	}
	return !d.isOverLimit
}

// pair is a key and its value in a YAML mapping.
type pair struct{ key, value *yaml.Node }

// maxMergeDepth limits the nesting of YAML merge keys (<<).
const maxMergeDepth = 8

// mappingPairs returns the keys and values of a mapping, with the keys normalized by spelled. It records
// duplicate keys as mistakes. A merge key (<<) adds only keys that the mapping does not define itself.
func (d *decoder) mappingPairs(node *yaml.Node, spelled func(string) string, depth int) (all []pair) {
	lines := make(map[string]int)
	var below []*yaml.Node
	for i := 0; i+1 < len(node.Content); i += 2 {
		key, content := node.Content[i], resolveAlias(node.Content[i+1])
		if !d.countText(key, len(key.Value)+len(content.Value)) {
			return all
		}
		if key.ShortTag() == "!!merge" {
			below = append(below, content)
			continue
		}
		key = resolveAlias(key)
		if key.Kind != yaml.ScalarNode {
			d.noteMistake(key, "want a text, found %s", nodeKindName(key))
			continue
		}
		name := d.scalarText(key)
		if slip := missingSpacePattern().FindStringSubmatch(name); slip != nil && key.Style == 0 && isNull(content) {
			d.noteMistake(key, "a space is missing after the colon: write `%s: %s`", slip[1], slip[2])
			continue
		}
		if line, twice := lines[spelled(name)]; twice {
			d.noteMistake(key, "%q is already set at line %d; merge the two", name, line)
			continue
		}
		lines[spelled(name)] = key.Line
		all = append(all, pair{&yaml.Node{Value: spelled(name), Line: key.Line, LineComment: key.LineComment + content.LineComment}, content})
	}
	for _, other := range below {
		others := []*yaml.Node{other}
		if other.Kind == yaml.SequenceNode {
			others = other.Content
		}
		for _, other := range others {
			if other = resolveAlias(other); other.Kind != yaml.MappingNode || depth == maxMergeDepth {
				d.noteMistake(other, "<< wants the anchor of a mapping")
				continue
			}
			for _, p := range d.mappingPairs(other, spelled, depth+1) {
				if _, own := lines[p.key.Value]; !own {
					lines[p.key.Value] = p.key.Line
					all = append(all, p)
				}
			}
		}
	}
	return all
}

// missingSpacePattern matches "key:value" without a space, which YAML parses as a single string.
var missingSpacePattern = pattern.New(`^([^:\s]+):[\s\x{a0}]*(\S.*)$`)

// resolveAlias returns the node that an alias refers to, or node itself if it is not an alias.
func resolveAlias(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		return node.Alias // an alias never refers to another alias
	}
	return node
}

func isNull(node *yaml.Node) bool { return node.Kind == yaml.ScalarNode && node.ShortTag() == "!!null" }

// scalarText returns the string value of a scalar. It removes the trailing newlines of a block scalar, and
// typographic quotes around a plain scalar.
func (d *decoder) scalarText(node *yaml.Node) string {
	text := node.Value
	switch {
	case isNull(node):
		return ""
	case node.ShortTag() == "!!binary":
		if err := node.Decode(&text); err != nil {
			d.noteMistake(node, "the value after !!binary is not valid base64")
		}
	case node.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0:
		text = strings.TrimRight(text, "\n")
	case node.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0:
		text = scalar.TrimInvisible(text)
	default:
		plain, err := scalar.Unquote(text)
		if err != nil {
			d.noteMistake(node, "%v", err)
		}
		return plain
	}
	return text
}

// decodeSettings decodes the top-level mapping of a file.
func (d *decoder) decodeSettings(node *yaml.Node) (s Settings) {
	d.decodeStruct(node, reflect.ValueOf(&s).Elem(), "settings, KEY: VALUE", func(key string) { s.Reset = append(s.Reset, key) })
	return s
}

// decodeStruct decodes a mapping into a struct, using the yaml tags of the fields. wanted describes the
// expected content for errors. decodeStruct calls reset for each key that is explicitly set to a zero value.
func (d *decoder) decodeStruct(node *yaml.Node, into reflect.Value, wanted string, reset func(key string)) {
	if isNull(node) {
		return
	}
	if node.Kind != yaml.MappingNode {
		d.noteMistake(node, "want %s, found %s", wanted, nodeKindName(node))
		return
	}
	keys := keysOf(into.Type())
	places := make(Locations)
	defer into.FieldByName("Places").Set(reflect.ValueOf(places))
	spelled := func(name string) string {
		if folded := scalar.Fold(name); slices.Contains(keys, folded) {
			return folded
		}
		return name
	}
	for _, p := range d.mappingPairs(node, spelled, 0) {
		key := p.key.Value
		i := slices.Index(keys, key)
		switch {
		case i < 0, key == "-":
			d.noteMistake(p.key, "unknown key %q%s", key, unknownKeyHint(key, keys))
		case isNull(p.value) && key == "on":
			// A template with an unset variable must not make a handler run for all events.
			addLocations(places, key, p)
			into.Field(i).Set(reflect.ValueOf([]string{}))
		case isNull(p.value): // a null value is treated like a missing key
		default:
			field := into.Field(i)
			addLocations(places, key, p)
			d.decodeValue(p.value, field, key)
			if field.IsZero() && p.value.Kind == yaml.ScalarNode && reset != nil {
				reset(key)
			}
		}
	}
}

// addLocations records the line numbers of a setting and of the items in its list.
func addLocations(places Locations, key string, p pair) {
	places[key] = fmt.Sprintf("line %d", p.key.Line)
	if p.value.Kind != yaml.SequenceNode {
		return
	}
	for _, item := range p.value.Content {
		if item = resolveAlias(item); item.Kind == yaml.ScalarNode {
			places[key+"="+item.Value] = fmt.Sprintf("line %d", item.Line)
		}
	}
}

// unknownKeyHint returns a suggestion to append to the error about an unknown key, or "".
func unknownKeyHint(key string, keys []string) string {
	if strings.HasPrefix(key, "//") {
		return "; a comment begins with #, not with //"
	}
	if text := config.HintFor(key); text != "" {
		return text
	}
	if nearest := scalar.NearestWord(key, keys); nearest != "" {
		return "; do you mean " + nearest + "?"
	}
	return ""
}

// decodeValue decodes the value of key into a field, according to the field's type.
func (d *decoder) decodeValue(node *yaml.Node, into reflect.Value, key string) {
	isScalar := node.Kind == yaml.ScalarNode
	switch list := into.Addr().Interface().(type) {
	case *[]HandlerSettings:
		d.decodeHandlers(node, list)
		return
	case *[]string:
		*list = d.decodeList(node)
		return
	case *map[string]string:
		*list = d.decodeTable(node, key)
		return
	}
	if !isScalar {
		d.noteMistake(node, "want a text, found %s", nodeKindName(node))
		return
	}
	text := d.scalarText(node)
	var err error
	switch into.Kind() {
	case reflect.Bool:
		if text != "" {
			var yes bool
			yes, err = scalar.ParseYes(text)
			into.SetBool(yes)
		}
	case reflect.Int:
		if text != "" {
			var n int
			n, err = scalar.ParseNumber(text)
			into.SetInt(int64(n))
		}
	default:
		into.SetString(text)
	}
	if err != nil {
		d.noteMistake(node, "%s: %v", key, err)
	}
}

// decodeHandlers decodes the list of handlers. It also accepts a single mapping as one handler.
func (d *decoder) decodeHandlers(node *yaml.Node, into *[]HandlerSettings) {
	items := node.Content
	switch {
	case node.Kind == yaml.MappingNode:
		items = []*yaml.Node{node}
	case node.Kind != yaml.SequenceNode:
		d.noteMistake(node, "want a list, found %s", nodeKindName(node))
		return
	}
	*into = []HandlerSettings{}
	for _, item := range items {
		if item = resolveAlias(item); isNull(item) {
			continue
		}
		if !d.countText(item, len(item.Value)) {
			return
		}
		var one HandlerSettings
		d.decodeStruct(item, reflect.ValueOf(&one).Elem(), "the settings of a handler, KEY: VALUE", nil)
		*into = append(*into, one)
	}
}

// decodeList decodes a list of strings. It also accepts a single string.
func (d *decoder) decodeList(node *yaml.Node) []string {
	if node.Kind == yaml.ScalarNode {
		return []string{d.scalarText(node)}
	}
	if node.Kind != yaml.SequenceNode {
		d.noteMistake(node, "want a list, found %s", nodeKindName(node))
		return nil
	}
	list := []string{}
	for _, item := range node.Content {
		item = resolveAlias(item)
		if !d.countText(item, len(item.Value)) {
			return list
		}
		switch {
		case isNull(item):
		case item.Kind == yaml.ScalarNode:
			list = append(list, d.scalarText(item))
		case item.Kind == yaml.MappingNode && len(item.Content) == 2:
			d.noteMistake(item, "want a text, found %s; put quotes around the text, because it contains a colon followed by a space", nodeKindName(item))
		default:
			d.noteMistake(item, "want a text, found %s", nodeKindName(item))
		}
	}
	return list
}

// decodeTable decodes a map of strings. For tags it also accepts a list of NAME=VALUE, as on the command
// line.
func (d *decoder) decodeTable(node *yaml.Node, key string) map[string]string {
	table := make(map[string]string)
	if node.Kind == yaml.MappingNode {
		for _, p := range d.mappingPairs(node, scalar.Compose, 0) {
			switch {
			case p.value.Kind != yaml.ScalarNode:
				d.noteMistake(p.value, "want a text, found %s", nodeKindName(p.value))
			case isNull(p.value) && valueLikeCommentPattern().MatchString(p.key.LineComment):
				d.noteMistake(p.value, "%s: %q is a comment; put quotes around it if it is the value", p.key.Value, p.key.LineComment)
			default:
				table[p.key.Value] = scalar.Compose(d.scalarText(p.value))
			}
		}
		return table
	}
	for _, text := range d.decodeList(node) {
		name, content, err := scalar.ParsePair(text)
		if _, twice := table[name]; twice {
			err = fmt.Errorf("%q is set twice", name)
		}
		if err != nil || key != "tag" {
			d.noteMistake(node, "want NAME: VALUE pairs, found %s%s", nodeKindName(node), colonHint(text))
			return table
		}
		table[name] = content
	}
	return table
}

// valueLikeCommentPattern matches a YAML comment that was probably meant as a value, such as #ops.
var valueLikeCommentPattern = pattern.New(`^#[^\s#]`)

// colonHint returns a suggestion with the correct spelling for a text such as "role:web", or "".
func colonHint(text string) string {
	if slip := missingSpacePattern().FindStringSubmatch(text); slip != nil {
		return fmt.Sprintf("; write `%s: %s`", slip[1], slip[2])
	}
	return ""
}

// nodeKindName describes the type of a YAML node for an error message.
func nodeKindName(node *yaml.Node) string {
	switch {
	case node.Kind == yaml.SequenceNode:
		return "a list"
	case node.Kind == yaml.MappingNode:
		return "keys with values"
	case isNull(node):
		return "nothing"
	case node.ShortTag() == "!!str":
		return "a text"
	}
	return "one value (" + strings.TrimPrefix(node.ShortTag(), "!!") + ")"
}

// keysOf returns the yaml tags of a struct type, in field order.
func keysOf(of reflect.Type) (keys []string) {
	for i := range of.NumField() {
		keys = append(keys, of.Field(i).Tag.Get("yaml"))
	}
	return keys
}
