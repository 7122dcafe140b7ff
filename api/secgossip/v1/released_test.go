package secgossipv1_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

var record = flag.Bool("record", false, "write down what there is now, as a part of each release")

// released lists the calls, fields and enum values of the last release.
const released = "testdata/released.txt"

// Programs built for the last release, and scripts that post JSON, must keep working.
func TestWhatWasReleasedIsStillThere(t *testing.T) {
	now := contract(secgossipv1.File_secgossip_v1_agent_proto)
	if *record {
		if err := os.WriteFile(released, []byte(strings.Join(now, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	content, err := os.ReadFile(released)
	if err != nil {
		t.Fatal(err)
	}
	before := strings.Split(strings.TrimSpace(string(content)), "\n")
	for _, line := range before {
		if !slices.Contains(now, line) {
			t.Errorf("gone or changed: %s", line)
		}
	}
	if len(before) < 200 {
		t.Errorf("%s has only %d lines", released, len(before))
	}
}

// contract returns the paths of calls, the numbers of fields, and the values of enums.
func contract(file protoreflect.FileDescriptor) []string {
	var all []string
	for i := range file.Services().Len() {
		service := file.Services().Get(i)
		for i := range service.Methods().Len() {
			m := service.Methods().Get(i)
			all = append(all, fmt.Sprintf("POST /%s/%s: %s%s, %s%s", service.FullName(), m.Name(),
				streamKeyword(m.IsStreamingClient()), m.Input().FullName(), streamKeyword(m.IsStreamingServer()), m.Output().FullName()))
		}
	}
	return append(append(all, fields(file.Messages())...), values(file.Enums())...)
}

func streamKeyword(is bool) string {
	if is {
		return "stream "
	}
	return ""
}

func fields(messages protoreflect.MessageDescriptors) []string {
	var all []string
	for i := range messages.Len() {
		m := messages.Get(i)
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			kind := f.Kind().String()
			switch {
			case f.Message() != nil:
				kind = string(f.Message().FullName())
			case f.Enum() != nil:
				kind = string(f.Enum().FullName())
			}
			all = append(all, fmt.Sprintf("%s = %d: %v %s", f.FullName(), f.Number(), f.Cardinality(), kind))
		}
		all = append(append(all, fields(m.Messages())...), values(m.Enums())...)
	}
	return all
}

func values(enums protoreflect.EnumDescriptors) []string {
	var all []string
	for i := range enums.Len() {
		e := enums.Get(i)
		for i := range e.Values().Len() {
			all = append(all, fmt.Sprintf("%s: %s = %d", e.FullName(), e.Values().Get(i).Name(), e.Values().Get(i).Number()))
		}
	}
	return all
}
