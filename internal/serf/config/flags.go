package config

import (
	"errors"
	"flag"
	"strconv"
	"strings"
)

// DefineFlags defines the flags of `serf agent` in flags. Parsing stores their values in c.
func (c *Config) DefineFlags(flags *flag.FlagSet) {
	for _, o := range options {
		if o.flag == "" {
			continue
		}
		set := func(text string) error { return c.setFlag(o, text) }
		if o.kind == yesNo {
			flags.BoolFunc(o.flag, "", set)
		} else {
			flags.Func(o.flag, "", set)
		}
	}
}

// setFlag parses the value of a flag and stores it.
func (c *Config) setFlag(o option, text string) error {
	switch o.kind {
	case list:
		c.mergeValue(o, []string{text})
		return nil
	case table:
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return errors.New("want NAME=VALUE")
		}
		c.mergeValue(o, map[string]string{name: value})
		return nil
	case number:
		value, err := strconv.Atoi(text)
		c.mergeValue(o, value)
		return err
	case yesNo:
		value, err := strconv.ParseBool(text)
		c.mergeValue(o, value)
		return err
	}
	c.mergeValue(o, text)
	return o.kind.checkDuration(text)
}

// HasFlag reports whether `serf agent` has the named flag, and whether the flag takes a value.
func HasFlag(name string) (known, takesValue bool) {
	for _, o := range options {
		if o.flag == name {
			return name != "", o.kind != yesNo
		}
	}
	return false, false
}
