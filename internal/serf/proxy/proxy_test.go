package proxy

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/serf/coordinate"

	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/serf"
)

// agent is a fake Agent that returns fixed results or err, and records the requested actions.
type agent struct {
	Agent
	err             error
	actions         []string
	coordinateCalls int // number of calls of Coordinate
}

func (a *agent) recordAction(what string) error {
	a.actions = append(a.actions, what)
	return a.err
}

func (a *agent) Members(context.Context) ([]serf.Member, error) {
	return []serf.Member{{Name: "web-1", Status: "alive"}, {Name: "web-2", Status: "failed"}}, a.err
}

func (a *agent) Stats(context.Context) (map[string]map[string]string, error) {
	return map[string]map[string]string{"agent": {"name": "web-1"}}, a.err
}

func (a *agent) Coordinate(context.Context, string) (*coordinate.Coordinate, error) {
	a.coordinateCalls++
	return nil, a.err
}

func (a *agent) Keys(context.Context) (serf.Keys, error) { return serf.Keys{}, a.err }

func (a *agent) Event(context.Context, string, []byte, bool) error { return a.recordAction("event") }
func (a *agent) Respond(_ context.Context, id string, _ []byte) error {
	return a.recordAction("respond to " + id)
}
func (a *agent) Tags(context.Context, map[string]string, []string) error {
	return a.recordAction("tags")
}
func (a *agent) Join(context.Context, []string) (int, error)    { return 1, a.recordAction("join") }
func (a *agent) ForceLeave(context.Context, string, bool) error { return a.recordAction("force-leave") }
func (a *agent) Leave(context.Context) error                    { return a.recordAction("leave") }

// Query delivers one response from one host.
func (a *agent) Query(_ context.Context, _ serf.Query, began func(), said func(serf.QueryRecord)) error {
	if err := a.recordAction("query"); err != nil {
		return err
	}
	began()
	said(serf.QueryRecord{Type: "response", From: "web-1", Payload: []byte("yes")})
	return nil
}

// Stream delivers a query every second. With the filter "user", it delivers nothing.
func (a *agent) Stream(ctx context.Context, filter string, began func(), show func(string) uint64, record func(any)) error {
	if a.err != nil {
		return a.err
	}
	began()
	if filter == "user" {
		<-ctx.Done()
	}
	for ctx.Err() == nil {
		event := serf.QueryEvent{Event: "query"}
		if show != nil {
			event.ID = show("a query's id")
		}
		record(event)
		retry.Sleep(ctx, time.Second)
	}
	return ctx.Err()
}

// Monitor delivers one line, and then ends as if the agent had stopped.
func (a *agent) Monitor(_ context.Context, _ string, began func(), line func(string)) error {
	if a.err != nil {
		return a.err
	}
	began()
	line("the agent ends")
	return io.EOF
}

// program is the client end of a connection to the proxy.
type program struct {
	t *testing.T
	net.Conn
	decoder *codec.Decoder
}

func newProgram(t *testing.T, conn net.Conn) *program {
	return &program{t, conn, codec.NewDecoder(conn, serf.Codec())}
}

// connect returns a program that has not sent anything yet. It uses a pipe, so that it works with synctest.
func connect(t *testing.T, config Config) *program {
	t.Helper()
	p, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	ours, theirs := net.Pipe()
	go p.serveProgram(t.Context(), ours, func() {})
	t.Cleanup(func() { theirs.Close() })
	return newProgram(t, theirs)
}

// greet returns a program that has completed the handshake.
func greet(t *testing.T, config Config) *program {
	t.Helper()
	p := connect(t, config)
	p.expectReply("", "handshake", handshake{Version: 1})
	return p
}

func (p *program) send(command string, seq uint64, body ...any) {
	p.t.Helper()
	var frame []byte
	encoder := codec.NewEncoderBytes(&frame, serf.Codec())
	for _, object := range append([]any{header{command, seq}}, body...) {
		if err := encoder.Encode(object); err != nil {
			p.t.Fatal(err)
		}
	}
	if _, err := p.Write(frame); err != nil {
		p.t.Fatalf("%s: %v", command, err)
	}
}

func (p *program) read(into any) {
	p.t.Helper()
	if err := p.decoder.Decode(into); err != nil {
		p.t.Fatal(err)
	}
}

// expectReply sends a request, and checks that the error in the reply begins with want. An empty want means
// no error.
func (p *program) expectReply(want, command string, body ...any) {
	p.t.Helper()
	p.send(command, 7, body...)
	var head responseHeader
	p.read(&head)
	if head.Seq != 7 || (want == "") != (head.Error == "") || !strings.HasPrefix(head.Error, want) {
		p.t.Errorf("%s: got %+v, want the error %q", command, head, want)
	}
}

// expectClosed checks that the proxy has closed the connection.
func (p *program) expectClosed(why string) {
	p.t.Helper()
	if n, err := p.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		p.t.Errorf("%s: got %d bytes and %v, want the end of the connection", why, n, err)
	}
}

func TestHandshakeComesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := connect(t, Config{Agent: new(agent)})
		p.expectReply("Unsupported IPC version", "handshake", handshake{Version: 2})
		p.expectReply("", "handshake", handshake{Version: 1})
		p.expectReply("Handshake already performed", "handshake", handshake{Version: 1})
		p.expectReply("Unsupported command", "nonsense")
		p.expectClosed("an unknown command")
		p = connect(t, Config{Agent: new(agent)})
		p.expectReply("Handshake required", "members")
		p.expectClosed("no handshake")
	})
}

// Threat: another user of this host.
func TestRequestsNeedTheAuthKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := new(agent)
		config := Config{Agent: a, AuthKey: "a key", Allow: []string{AllowAll}}
		p := greet(t, config)
		for name, what := range commands {
			if name == "handshake" || name == "auth" {
				continue
			}
			if what.hasNoBody {
				p.expectReply("Authentication required", name)
			} else {
				p.expectReply("Authentication required", name, what.request())
			}
		}
		begun := time.Now()
		p.expectReply("Invalid authentication token", "auth", auth{"a kez"})
		if took := time.Since(begun); took != drainIdleTime {
			t.Errorf("a wrong key took %v", took)
		}
		p.expectClosed("a wrong key")
		if len(a.actions) > 0 {
			t.Errorf("strangers had the agent do %q", a.actions)
		}
		p = greet(t, config)
		p.expectReply("", "auth", auth{"a key"})
		p.expectReply("", "event", event{Name: "deploy"})
		// If the proxy has no key, it refuses a program that sends a key.
		p = greet(t, Config{Agent: a})
		p.expectReply("Invalid authentication token", "auth", auth{"a key"})
	})
}

func TestMutatingCommandsNeedAllow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := []string{"event", "force-leave", "join", "leave", "query", "respond", "tags"}
		if got := MutatingCommands(); !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
		for _, name := range want {
			var body []any
			if !commands[name].hasNoBody {
				body = append(body, commands[name].request())
			}
			others := slices.DeleteFunc(slices.Clone(want), func(other string) bool { return other == name })
			a := new(agent)
			greet(t, Config{Agent: a, Allow: others}).expectReply(name+" is not allowed", name, body...)
			if len(a.actions) > 0 {
				t.Errorf("%s was done", name)
			}
			refusal := ""
			if name == "respond" {
				refusal = serf.ErrNoQuery.Error()
			}
			greet(t, Config{Agent: a, Allow: []string{name}}).expectReply(refusal, name, body...)
			if name != "respond" && !slices.Equal(a.actions, []string{name}) {
				t.Errorf("%s: the agent did %q", name, a.actions)
			}
		}
	})
	if _, err := New(Config{Allow: []string{"members"}}); !errors.Is(err, ErrInvalidAllowEntry) {
		t.Errorf("members: got %v", err)
	}
}

// A missing body would block a program forever, and a surplus body would be read as the next reply.
func TestRepliesHaveTheirBodyAlsoWithAnError(t *testing.T) {
	bodies := strings.Fields("members members-filtered stats get-coordinate list-keys install-key use-key remove-key join")
	synctest.Test(t, func(t *testing.T) {
		for what, test := range map[string]struct {
			config Config
			err    string
		}{
			"an agent that answers": {Config{Agent: new(agent), Allow: []string{AllowAll}}, ""},
			"an agent that fails":   {Config{Agent: &agent{err: errors.New("it fails")}, Allow: []string{AllowAll}}, "it fails"},
			"a proxy to read":       {Config{Agent: new(agent)}, ""},
		} {
			for name, command := range commands {
				if name == "handshake" || name == "leave" || name == "stream" || name == "monitor" || name == "query" {
					continue // these commands change the state of the connection
				}
				p := greet(t, test.config)
				if command.hasNoBody {
					p.send(name, 8)
				} else {
					p.send(name, 8, command.request())
				}
				var head responseHeader
				p.read(&head)
				if slices.Contains(bodies, name) {
					var body map[string]any
					p.read(&body)
					if strings.HasPrefix(name, "members") && body["Members"] == nil && test.err == "" {
						t.Errorf("%s: %s: got %v", what, name, body)
					}
					if strings.HasSuffix(name, "-key") && body["Messages"] == nil {
						t.Errorf("%s: %s: got %v, want a map of messages: clients in C++ take no nil for one", what, name, body)
					}
				}
				if name == "auth" {
					continue
				}
				if test.err != "" && command.isMutating && name != "respond" && head.Error != test.err {
					t.Errorf("%s: %s: got %q", what, name, head.Error)
				}
				p.expectReply("", "stop", stop{}) // fails if any bytes precede this reply
			}
		}
	})
}

// serf-rpc and other clients expect complete objects from each read.
func TestReplyComesInOnePiece(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := greet(t, Config{Agent: new(agent)})
		p.send("members", 1)
		piece := make([]byte, 4096)
		n, err := p.Read(piece)
		if err != nil {
			t.Fatal(err)
		}
		objects := codec.NewDecoderBytes(piece[:n], serf.Codec())
		var head responseHeader
		var body membersReply
		if err := errors.Join(objects.Decode(&head), objects.Decode(&body)); err != nil || len(body.Members) != 2 {
			t.Errorf("the first of them has %+v and %v", body, err)
		}
	})
}

func TestMembersAreFilteredByWholeExpressions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := greet(t, Config{Agent: new(agent)})
		var body membersReply
		p.expectReply("", "members-filtered", map[string]any{"Status": "a.*"})
		p.read(&body)
		if len(body.Members) != 1 || body.Members[0].Name != "web-1" {
			t.Errorf("got %+v", body.Members)
		}
		p.expectReply("Failed to compile regex", "members-filtered", map[string]any{"Name": "("})
		p.read(&body)
		p.expectReply("", "members")
	})
}

func TestStreamsEndWhenTheyAreStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := new(agent)
		p := greet(t, Config{Agent: a, Allow: []string{"respond"}})
		shown := func() (id any) {
			var head responseHeader
			var event map[string]any
			p.read(&head)
			p.read(&event)
			if head.Seq != 7 || event["Event"] != "query" {
				t.Errorf("got %+v and %v", head, event)
			}
			return event["ID"]
		}
		p.expectReply("", "stream", stream{"*"})
		first, second := shown(), shown()
		if first == second {
			t.Errorf("two queries have the number %v", first)
		}
		p.expectReply("", "respond", map[string]any{"ID": second, "Payload": []byte("yes")})
		if !slices.Equal(a.actions, []string{"respond to a query's id"}) {
			t.Errorf("the agent did %q", a.actions)
		}
		p.expectReply("Stream with given sequence exists", "stream", stream{"*"})
		p.expectReply("", "stop", stop{7})
		time.Sleep(time.Minute)
		p.expectReply("", "stop", stop{7}) // fails if a record precedes this reply
		p.expectReply("", "stream", stream{"*"})
	})
}

func TestEndOfTheAgentEndsTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := greet(t, Config{Agent: new(agent)})
		p.expectReply("", "monitor", monitor{"info"})
		var head responseHeader
		var record logRecord
		p.read(&head)
		p.read(&record)
		p.expectClosed("the agent has ended")
	})
}

// Serf's command stops reading responses as soon as its channel for acks is closed.
func TestQueryEndsSomeTimeAfterItsLastAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := greet(t, Config{Agent: new(agent), Allow: []string{"query"}})
		p.expectReply("", "query", query{})
		var head responseHeader
		var answer, end serf.QueryRecord
		p.read(&head)
		p.read(&answer)
		begun := time.Now()
		p.read(&head)
		p.read(&end)
		if string(answer.Payload) != "yes" || end.Type != "done" || time.Since(begun) != queryDoneDelay {
			t.Errorf("got %+v and %+v, %v later", answer, end, time.Since(begun))
		}
	})
}

func TestConnectionsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared, err := New(Config{Agent: new(agent)})
		if err != nil {
			t.Fatal(err)
		}
		more := func() *program {
			ours, theirs := net.Pipe()
			go shared.serveProgram(t.Context(), ours, func() {})
			return newProgram(t, theirs)
		}
		var all []*program
		for range maxPrograms {
			p := more()
			p.expectReply("", "handshake", handshake{Version: 1})
			all = append(all, p)
		}
		late := more()
		late.expectReply("Too many connections", "handshake", handshake{Version: 1})
		late.expectClosed("too many")
		all[0].Close()
		synctest.Wait()
		more().expectReply("", "handshake", handshake{Version: 1})
		for i := range maxCalls {
			all[1].send("stream", uint64(i+10), stream{"user"})
			var head responseHeader
			all[1].read(&head)
			if head.Error != "" {
				t.Fatalf("stream %d: %s", i, head.Error)
			}
		}
		all[1].expectReply("Too many streams", "stream", stream{"user"})
		all[1].expectReply("", "stop", stop{10})
		all[1].expectReply("", "stream", stream{"user"})
		for _, p := range all {
			p.Close()
		}
	})
}

func TestStalledProgramsTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		connect(t, Config{Agent: new(agent)}).expectClosed("a stranger is silent")
		if took := time.Since(begun); took != authTimeout {
			t.Errorf("a silent stranger was there for %v", took)
		}

		p := greet(t, Config{Agent: new(agent)})
		time.Sleep(24 * time.Hour) // an authenticated program may stay idle
		p.expectReply("", "stop", stop{})
		begun = time.Now()
		if _, err := p.Write([]byte{0x82}); err != nil { // the start of a map with two entries
			t.Fatal(err)
		}
		p.expectClosed("half a request")
		if took := time.Since(begun); took != requestTimeout {
			t.Errorf("half a request was waited for %v", took)
		}

		p = greet(t, Config{Agent: new(agent)})
		p.send("members", 1)
		time.Sleep(writeTimeout + time.Second)
		p.expectClosed("a program that takes no reply")
	})
}

// Calls trigger the renewal of the client.
func TestAgentIsCalledWhileProgramsOnlyWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := new(agent)
		p, err := New(Config{Agent: a})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		p.keepClientRenewed(ctx)
		if a.coordinateCalls < 50 {
			t.Errorf("called %d times in an hour", a.coordinateCalls)
		}
	})
}

// The inputs come from a browser that a website directs to this port, and from a secgossip command that
// expects an agent.
func TestOtherProtocolsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, first := range []string{"POST / HTTP/1.1\r\nHost: localhost\r\n\r\n", "\x16\x03\x01\x00\x05hello"} {
			p := connect(t, Config{Agent: new(agent)})
			if _, err := p.Write([]byte(first)); err != nil {
				t.Fatal(err)
			}
			var head responseHeader
			p.read(&head)
			if !strings.HasPrefix(head.Error, "This is not a request") {
				t.Errorf("got %+v", head)
			}
			p.expectClosed(first)
		}
	})
}

func TestListenAcceptsOnlyLoopback(t *testing.T) {
	for _, addr := range []string{
		"", ":7374", "7374", "127.0.0.1", "0.0.0.0:0", "[::]:0", "192.0.2.1:0", "[::ffff:192.0.2.1]:0", "[fe80::1%lo]:0", "localhost:0", "host.example:0",
	} {
		if listener, err := Listen(addr); !errors.Is(err, ErrAddress) {
			if err == nil {
				listener.Close()
			}
			t.Errorf("%q: got %v", addr, err)
		}
	}
}

// serve runs a proxy on a socket, until the test ends.
func serve(t *testing.T, config Config) (addr string) {
	t.Helper()
	p, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		p.Serve(ctx, listener)
		close(ended)
	}()
	t.Cleanup(func() {
		stop()
		<-ended
	})
	return listener.Addr().String()
}

func dial(t *testing.T, addr string) *program {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return newProgram(t, conn)
}

func TestLongRequestIsRefusedWithAReason(t *testing.T) {
	addr := serve(t, Config{Agent: new(agent), Allow: []string{AllowAll}})
	long := strings.Repeat("x", 4<<20)
	for name, body := range map[string]any{
		"event": event{Payload: []byte(long)}, "tags": tags{Tags: map[string]string{"a": long}}, "monitor": monitor{long[:2*maxBody]},
	} {
		p := dial(t, addr)
		p.expectReply("", "handshake", handshake{Version: 1})
		p.expectReply("Request exceeds limit of ", name, body)
	}
	// A payload of the agent's maximum size is accepted.
	p := dial(t, addr)
	p.expectReply("", "handshake", handshake{Version: 1})
	p.expectReply("", "event", event{Payload: []byte(long[:1<<20])})
}

// Threat: another user of this host opens as many connections as possible.
func TestIdleConnectionsDoNotBlockAProgram(t *testing.T) {
	addr := serve(t, Config{Agent: new(agent), AuthKey: "a key"})
	for range 3 * maxUnauthenticated {
		dial(t, addr)
	}
	p := dial(t, addr)
	p.expectReply("", "handshake", handshake{Version: 1})
	p.expectReply("", "auth", auth{"a key"})
	for range 3 * maxUnauthenticated {
		dial(t, addr)
	}
	p.expectReply("", "stop", stop{})
}

// oversizedPrefixes are truncated MessagePack objects that announce a huge length.
var oversizedPrefixes = map[string]string{
	"text": "\xdb\xff\xff\xff\xff", "bytes": "\xc6\xff\xff\xff\xff", "list": "\xdd\xff\xff\xff\xff", "pairs": "\xdf\xff\xff\xff\xff",
	"lists in lists":    strings.Repeat("\xdd\x00\x00\x03\xff", 100),
	"a time":            "\xc9\xff\xff\xff\xff\xff", // package codec would allocate 4 GiB for this
	"another extension": "\xc9\xff\xff\xff\xff\x01",
}

func TestClaimedLengthsTakeNoMemory(t *testing.T) {
	for what, claim := range oversizedPrefixes {
		for where, input := range map[string]string{"a header": "\x82\xa7Command" + claim, "no field of ours": "\x82\xa1x" + claim, "no map": claim} {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			err := newReader(strings.NewReader(input)).read(new(header), maxHeader)
			runtime.ReadMemStats(&after)
			if took := after.TotalAlloc - before.TotalAlloc; err == nil || took > 64<<10 {
				t.Errorf("%s in %s: got %v and took %d bytes", what, where, err, took)
			}
		}
	}
}

// No input makes the reader panic, and every decoded request can be encoded and decoded again.
func FuzzReader(f *testing.F) {
	for name, what := range commands {
		var frame []byte
		encoder := codec.NewEncoderBytes(&frame, serf.Codec())
		if err := errors.Join(encoder.Encode(header{name, 1}), encoder.Encode(what.request())); err != nil {
			f.Fatal(err)
		}
		f.Add(frame)
	}
	for _, claim := range oversizedPrefixes {
		f.Add([]byte("\x82\xa7Command\xa4join\xa3Seq\x01\x81\xa8Existing" + claim))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		requests := newReader(bytes.NewReader(input))
		for {
			var head header
			if requests.read(&head, maxHeader) != nil {
				return
			}
			what, exists := commands[head.Command]
			if !exists || what.hasNoBody {
				continue
			}
			asked := what.request()
			if requests.read(asked, maxBody) != nil {
				return
			}
			var frame []byte
			if err := codec.NewEncoderBytes(&frame, serf.Codec()).Encode(asked); err != nil {
				t.Fatal(err)
			}
			again := what.request()
			if err := newReader(bytes.NewReader(frame)).read(again, 2*maxBody); err != nil {
				t.Fatalf("%+v reads as %v", asked, err)
			}
		}
	})
}
