package compat

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/serf/client"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// patience is the timeout for expected results. Serf's client would wait forever for some replies.
const patience = 30 * time.Second

// testPackage tests each call of Serf's Go client package through the proxy.
func (c *cluster) testPackage(t *testing.T) {
	caller, err := client.NewRPCClient(c.proxy)
	check(t, err)
	defer caller.Close()
	hung := time.AfterFunc(2*time.Minute, func() {
		t.Error("a call hangs")
		caller.Close()
	})
	defer hung.Stop()

	t.Run("members", func(t *testing.T) {
		all, err := caller.Members()
		check(t, err)
		if len(all) != 2 || len(all[0].Addr) != 4 || all[0].Port == 0 || all[0].Status != "alive" || all[0].Tags["role"] != "web" {
			t.Errorf("got %+v", all)
		}
		for name, filter := range map[string]struct {
			tags         map[string]string
			status, name string
			want         int
		}{
			"all":    {want: 2},
			"name":   {name: "web-2", want: 1},
			"status": {status: "failed", want: 0},
			"tag":    {tags: map[string]string{"role": "w.*"}, want: 2},
			"no tag": {tags: map[string]string{"rack": ""}, want: 2},
		} {
			some, err := caller.MembersFiltered(filter.tags, filter.status, filter.name)
			check(t, err)
			if len(some) != filter.want {
				t.Errorf("%s: got %+v", name, some)
			}
		}
		if _, err := caller.MembersFiltered(nil, "", "("); err == nil || !strings.Contains(err.Error(), "regex") {
			t.Errorf("a bad expression: got %v", err)
		}
	})

	t.Run("state", func(t *testing.T) {
		stats, err := caller.Stats()
		check(t, err)
		if stats["agent"]["name"] != "web-1" || stats["serf"]["members"] != "2" || stats["tags"]["role"] != "web" {
			t.Errorf("got %v", stats)
		}
		keys, nodes, _, err := caller.ListKeys()
		check(t, err)
		if nodes != 2 || !slices.Equal(slices.Collect(maps.Values(keys)), []int{2}) {
			t.Errorf("got keys %v of %d nodes", keys, nodes)
		}
		check(t, lab.AwaitFor(t.Context(), patience, func(context.Context) error { // the coordinate appears after the first probe
			at, err := caller.GetCoordinate("web-2")
			if err == nil && (at == nil || len(at.Vec) != 8) {
				err = fmt.Errorf("got the coordinate %+v", at)
			}
			return err
		}))
		if at, err := caller.GetCoordinate("web-9"); err != nil || at != nil {
			t.Errorf("of a node that is not there: got %+v and %v", at, err)
		}
		for name, change := range map[string]func(string) (map[string]string, error){
			"install": caller.InstallKey, "use": caller.UseKey, "remove": caller.RemoveKey,
		} {
			if _, err := change("AAAA"); err == nil || !strings.Contains(err.Error(), "keepers") {
				t.Errorf("%s a key: got %v", name, err)
			}
		}
	})

	t.Run("changes", func(t *testing.T) {
		check(t, caller.UpdateTags(map[string]string{"zone": "a", "new": "b"}, nil))
		check(t, caller.UpdateTags(map[string]string{"zone": "c"}, []string{"zone", "new", "never"}))
		some, err := caller.MembersFiltered(map[string]string{"zone": "c", "new": ""}, "", "web-1")
		check(t, err)
		if len(some) != 1 {
			t.Errorf("got %+v", some)
		}
		if n, err := caller.Join([]string{c.nodes[1].Gossip}, false); err != nil || n != 1 {
			t.Errorf("join: got %d and %v", n, err)
		}
		if n, err := caller.Join([]string{"127.0.0.1:1"}, true); err == nil || n != 0 {
			t.Errorf("join by a wrong address: got %d and %v", n, err)
		}
		check(t, caller.ForceLeave("web-9"))
		check(t, caller.ForceLeavePrune("web-9"))
	})

	t.Run("events", func(t *testing.T) {
		events := make(chan map[string]any, 64)
		handle, err := caller.Stream("user:deploy,member-join", events)
		check(t, err)
		check(t, caller.UserEvent("other", nil, false))
		check(t, caller.UserEvent("deploy", []byte("v1"), false))
		got := receive(t, events)
		if got["Event"] != "user" || got["Name"] != "deploy" || fmt.Sprintf("%s", got["Payload"]) != "v1" || number(got["LTime"]) < 1e9 || number(got["LTime"]) >= 1<<32 {
			t.Errorf("got %#v", got)
		}
		check(t, caller.Stop(handle))
		if err := caller.UserEvent("deploy", make([]byte, 2<<20), false); err == nil || !strings.Contains(err.Error(), "exceeds limit of") {
			t.Errorf("2 MiB: got %v", err)
		}
	})

	// Reconnect, because the oversized request has closed the connection.
	caller, err = client.NewRPCClient(c.proxy)
	check(t, err)
	defer caller.Close()

	t.Run("queries", func(t *testing.T) {
		acks, answers := ask(t, caller, client.QueryParam{Name: "load", RequestAck: true})
		if len(acks) != 2 || len(answers) != 2 || answers["web-2"] != "0.5\n" {
			t.Errorf("got acks %q and answers %q", acks, answers)
		}
		acks, answers = ask(t, caller, client.QueryParam{Name: "load", FilterNodes: []string{"web-2"}, FilterTags: map[string]string{"role": "e"}})
		if len(acks) != 0 || len(answers) != 1 {
			t.Errorf("one node, by a part of its tag: got acks %q and answers %q", acks, answers)
		}
		if err := caller.Query(&client.QueryParam{Name: "load", Payload: make([]byte, 600)}); err == nil || !strings.Contains(err.Error(), "exceeds limit of 512 bytes") {
			t.Errorf("600 bytes: got %v", err)
		}

		// A client that streams all events answers a query.
		events := make(chan map[string]any, 64)
		_, err = caller.Stream("*", events)
		check(t, err)
		answered := make(chan error, 1)
		go func() {
			for event := range events {
				if event["Event"] == "query" {
					answered <- caller.Respond(number(event["ID"]), []byte("by a program"))
					return
				}
			}
		}()
		_, answers = ask(t, caller, client.QueryParam{Name: "who", FilterNodes: []string{"web-1"}})
		if answers["web-1"] != "by a program" {
			t.Errorf("got answers %q", answers)
		}
		check(t, receive(t, answered))
		if err := caller.Respond(99, nil); err == nil || err.Error() != "No pending queries matching ID" {
			t.Errorf("a query that never was: got %v", err)
		}
	})

	t.Run("auth key", func(t *testing.T) {
		file := c.PathOf("key")
		check(t, os.WriteFile(file, []byte("\xef\xbb\xbfa key\r\n"), 0o600))
		addr := c.startProxy(t, "--auth-key-file", file)
		known, err := client.ClientFromConfig(&client.Config{Addr: addr, AuthKey: "a key"})
		check(t, err)
		defer known.Close()
		if all, err := known.Members(); err != nil || len(all) != 2 {
			t.Errorf("got %v and %v", all, err)
		}
		if err := known.UserEvent("deploy", nil, false); err == nil || !strings.Contains(err.Error(), "--allow event") {
			t.Errorf("an event through a proxy to read: got %v", err)
		}
		if _, err := client.ClientFromConfig(&client.Config{Addr: addr, AuthKey: "another"}); err == nil || err.Error() != "Invalid authentication token" {
			t.Errorf("another key: got %v", err)
		}
		stranger, err := client.NewRPCClient(addr)
		check(t, err)
		defer stranger.Close()
		if _, err := stranger.Members(); err == nil || err.Error() != "Authentication required" {
			t.Errorf("no key: got %v", err)
		}
	})

	t.Run("end", func(t *testing.T) {
		lines := make(chan string, 1024)
		_, err = caller.Monitor("INFO", lines)
		check(t, err)
		if line := receive(t, lines); !strings.Contains(line, "[INFO] ") {
			t.Errorf("got %q", line)
		}
		if _, err := caller.Monitor("INFO", nil); err == nil || err.Error() != "Monitor already exists" {
			t.Errorf("a second monitor: got %v", err)
		}
		check(t, caller.Leave())
		for deadline := time.After(patience); lines != nil; {
			select {
			case <-deadline:
				t.Fatal("the connection goes on without an agent")
			case _, more := <-lines:
				if !more {
					lines = nil
				}
			}
		}
	})
}

// ask sends a query and collects its acks and answers until the query ends.
func ask(t *testing.T, caller *client.RPCClient, query client.QueryParam) (acks []string, answers map[string]string) {
	t.Helper()
	said, heard := make(chan client.NodeResponse, 64), make(chan string, 64)
	query.RespCh, query.AckCh, query.Timeout = said, heard, patience
	check(t, caller.Query(&query))
	answers = make(map[string]string)
	for deadline := time.After(patience); said != nil || heard != nil; {
		select {
		case answer, more := <-said:
			if !more {
				said = nil
				continue
			}
			answers[answer.From] = string(answer.Payload)
		case ack, more := <-heard:
			if !more {
				heard = nil
				continue
			}
			acks = append(acks, ack)
		case <-deadline:
			t.Fatal("the query has no end")
		}
	}
	return acks, answers
}

func receive[T any](t *testing.T, from <-chan T) (got T) {
	t.Helper()
	select {
	case got = <-from:
	case <-time.After(patience):
		t.Fatal("nothing came")
	}
	return got
}

// number returns a numeric field of a record. MessagePack decodes small numbers as signed and large numbers
// as unsigned.
func number(field any) uint64 {
	if signed, ok := field.(int64); ok {
		return uint64(signed)
	}
	unsigned, _ := field.(uint64)
	return unsigned
}
