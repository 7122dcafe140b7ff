package link

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/problem"
)

// closedPipe simulates a pipe whose other end was closed right after it sent some data.
type closedPipe struct{ io.Reader }

func (closedPipe) Write([]byte) (int, error)        { return 0, io.ErrClosedPipe }
func (closedPipe) Close() error                     { return nil }
func (closedPipe) SetReadDeadline(time.Time) error  { return io.ErrClosedPipe }
func (closedPipe) SetWriteDeadline(time.Time) error { return io.ErrClosedPipe }

// sample holds a message to the runner, and builds a function that passes such messages to receive.
type sample struct {
	message     any
	call        uint64
	newFunction func(receive func(any)) Function
}

func messageSample[M any](m *M) sample {
	return sample{m, 0, func(receive func(any)) Function { return OnMessage(func(m *M) error { receive(m); return nil }) }}
}

func callSample[M Request[R], R any](m *M) sample {
	return sample{m, 1, func(receive func(any)) Function {
		return OnCall(nil, func(_ context.Context, m *M) (none R, _ error) { receive(m); return none, nil })
	}}
}

func samples() []sample {
	raw, tags := []byte("signed"), map[string]string{"role": "web", "a": ""}
	return []sample{
		messageSample(&ReadyNotice{Addr: []byte{192, 0, 2, 1}, Port: 7946}),
		messageSample(&WaitNotice{Setting: "bind", Address: "10.9.0.3:7946", IsInUse: true}),
		messageSample(&Health{AliveCount: 3, Problems: []string{"the clock is wrong"}}),
		messageSample(&ExitStatus{Error: &Error{Text: "not started", Fix: problem.Do("try"), IsSetup: true}}),
		messageSample(&SignedEvent{Raw: raw, Origin: "web-1", Payload: make([]byte, 300), Number: 7}),
		messageSample(&Query{QueryID: "00", Raw: raw, Deadline: 1 << 41}),
		messageSample(&Members{Event: "member-join", Members: []Member{{Name: "web-1", Addr: []byte{192, 0, 2, 1}, Tags: tags}, {Name: "web-2"}}}),
		messageSample(&Tags{Tags: tags}),
		messageSample(&Epoch{Number: 7, Action: "use", Reason: "age", Keeper: "web-1"}),
		messageSample(&Issuer{Certificate: raw}),
		messageSample(&Revocation{Statement: raw, Credential: raw}),
		messageSample(&AcceptedIdentities{All: raw}),
		messageSample(&Values{Items: [][]byte{raw, raw}, IsCurrent: true}),
		callSample(new(StatusRequest)),
		callSample(&RunsRequest{Limit: 20, EventID: "00", Handler: -1}),
		callSample(new(ReloadRequest)),
		callSample(&ReportRequest{Raw: raw, Latest: LatestEvent{LTime: 7, Text: []byte("v1")}}),
		callSample(&StateRequest{TestsHandlers: true}), callSample(&ProgressRequest{Name: "deploy"}),
		callSample(new(ConfirmTrust)),
		callSample(&ConfirmRequest{Raw: raw}),
		callSample(&Discover{Provider: 1}),
		callSample(&Invite{Raw: raw}),
		callSample(&Enroll{Raw: raw, InUse: "web-2 is alive"}),
		callSample(&Renew{Raw: raw}),
		callSample(&EnrollmentList{All: raw}), callSample(&ImportIssued{}), callSample(&UsesRequest{ID: "invitation.1"}),
		callSample(&TokenRequest{ID: "01"}), callSample(&LatestTokens{}), callSample(&TokenTerms{}),
		callSample(&StoreIdentity{Certificate: raw, Credential: raw}),
		callSample(new(RenewClient)), callSample(&StoreClient{Answer: raw}),
	}
}

// serveBytes runs the functions of all samples for the frames in raw. It returns the received messages.
func serveBytes(raw []byte) (received []any, err error) {
	var functions []Function
	for _, s := range samples() {
		functions = append(functions, s.newFunction(func(m any) { received = append(received, m) }))
	}
	l := New(closedPipe{bytes.NewReader(raw)}, Runner)
	defer l.Close()
	err = l.Serve(functions...)
	return received, err
}

// uncheckedFrame encodes a frame as a compromised process would, without any limit.
func uncheckedFrame(t testing.TB, name string, call uint64, body any) []byte {
	raw, err := cose.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	return withSize(slices.Concat(binary.BigEndian.AppendUint64(nil, call), []byte{byte(len(name))}, []byte(name), raw))
}

func withSize(content []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(content))), content...)
}

// checkCanonical fails if the runner accepts content although a sender would encode its message differently.
func checkCanonical(t *testing.T, content []byte) {
	received, _ := serveBytes(withSize(content))
	for _, m := range received {
		again, err := encodeFrame(messageTypeName(m), binary.BigEndian.Uint64(content), m, Runner.maxFrame())
		if err != nil || !bytes.Equal(again[4:], content) {
			t.Errorf("%x is accepted as %+v, which is written as %x (%v)", content, m, again, err)
		}
	}
}

func TestLastMessageOfAClosedSideIsReceived(t *testing.T) {
	for _, s := range samples() {
		received, err := serveBytes(uncheckedFrame(t, messageTypeName(s.message), s.call, s.message))
		if err != io.EOF || !reflect.DeepEqual(received, []any{s.message}) {
			t.Errorf("got %+v and %v, want %+v and EOF", received, err, s.message)
		}
	}
}

func TestDamagedFramesAreRefused(t *testing.T) {
	for _, s := range samples() {
		content := uncheckedFrame(t, messageTypeName(s.message), s.call, s.message)[4:]
		for i := range content {
			if _, err := serveBytes(withSize(content[:i])); !errors.Is(err, ErrInvalid) {
				t.Errorf("%T with %d of its %d bytes: got %v, want %v", s.message, i, len(content), err, ErrInvalid)
			}
			flipped := bytes.Clone(content)
			flipped[i] ^= 1 << (i % 8)
			checkCanonical(t, flipped)
		}
	}
}

func TestLinkEndsAtAnythingUnknown(t *testing.T) {
	tags := messageTypeName(new(Tags))
	for what, raw := range map[string][]byte{
		"message of the runner":  uncheckedFrame(t, messageTypeName(new(Stop)), 0, new(Stop)),
		"call of a message":      uncheckedFrame(t, tags, 1, new(Tags)),
		"call without a number":  uncheckedFrame(t, messageTypeName(new(Renew)), 0, new(Renew)),
		"result without a call":  uncheckedFrame(t, "", 0, new(result[bool])),
		"unknown field":          uncheckedFrame(t, tags, 0, map[string]any{"Tags": nil, "More": 1}),
		"field in lower case":    uncheckedFrame(t, tags, 0, map[string]any{"tags": nil}),
		"trailing byte":          withSize(append(uncheckedFrame(t, tags, 0, new(Tags))[4:], 0)),
		"size of more than 2MiB": binary.BigEndian.AppendUint32(nil, 2<<20+1),
	} {
		if received, err := serveBytes(raw); !errors.Is(err, ErrInvalid) || len(received) > 0 {
			t.Errorf("%s: got %+v and %v, want %v", what, received, err, ErrInvalid)
		}
	}
}

func TestLimitsHoldForBothEnds(t *testing.T) {
	name, signed := strings.Repeat("a", MaxName+1), make([]byte, maxSignedMessageSize+1)
	tags := map[string]string{"role": strings.Repeat("a", maxTag+1)}
	for i, m := range []any{
		&SignedEvent{Payload: make([]byte, maxPayload+1)}, &SignedEvent{Raw: signed}, &SignedEvent{Origin: name},
		&Query{Raw: signed}, &Query{QueryID: name}, &Epoch{Reason: name}, &WaitNotice{Address: name},
		&Issuer{Certificate: make([]byte, maxTrustList+1)}, &Revocation{Statement: make([]byte, maxStatement+1)},
		&AcceptedIdentities{All: make([]byte, MaxAcceptedIdentitiesSize+1)}, &Values{Items: make([][]byte, 1)},
		&Members{Members: []Member{{State: name}}}, &Members{Members: []Member{{Addr: make([]byte, 5)}}},
		&Members{Members: []Member{{Tags: tags}}}, &Members{Members: make([]Member, MaxMembers+1)}, &Tags{Tags: tags},
		&ExitStatus{Error: &Error{Text: strings.Repeat("a", MaxText+1)}}, &Health{Problems: []string{name}},
		&RunsRequest{Limit: MaxRuns + 1}, &RunsRequest{EventID: name},
		&Invite{Raw: signed}, &Enroll{Raw: signed}, &Enroll{InUse: name}, &Renew{Raw: signed},
		&EnrollmentList{All: make([]byte, maxPayload+1)}, &StoreIdentity{Bundle: make([]byte, maxBundle+1)},
		&StoreClient{Answer: make([]byte, maxKeeperAnswerSize+1)},
	} {
		if _, err := encodeFrame(messageTypeName(m), 0, m, Runner.maxFrame()); !errors.Is(err, errOutOfBounds) {
			t.Errorf("sending %d, %T: got %v, want %v", i, m, err, errOutOfBounds)
		}
		if _, err := serveBytes(uncheckedFrame(t, messageTypeName(m), callOf(m), m)); !errors.Is(err, errOutOfBounds) {
			t.Errorf("receiving %d, %T: got %v, want %v", i, m, err, errOutOfBounds)
		}
	}
	for _, m := range []any{&StartConfig{SwitchUser: true}, &result[SettingKeys]{Value: SettingKeys{name}}} {
		if isWithinLimits(m) {
			t.Errorf("%+v is valid, want it refused", m)
		}
	}
}

// callOf returns the call number of the sample with the type of message.
func callOf(message any) uint64 {
	all := samples()
	return all[slices.IndexFunc(all, func(s sample) bool { return messageTypeName(s.message) == messageTypeName(message) })].call
}

// A message whose fields are all within their limits must fit into its frame.
func TestLargestMessagesFitTheirFrames(t *testing.T) {
	name := strings.Repeat("a", MaxName)
	member := Member{Name: name[:64], Addr: make([]byte, 16), Tags: map[string]string{name[:250]: name}} // the largest member that memberlist allows
	for _, m := range []any{
		&SignedEvent{Raw: make([]byte, maxSignedMessageSize), Origin: name, Payload: make([]byte, maxPayload)},
		&Members{Event: name, Members: slices.Repeat([]Member{member}, MaxMembers)},
		&Values{Items: slices.Repeat([][]byte{make([]byte, maxValueItem)}, 2*maxValues),
			Requests: slices.Repeat([][]byte{make([]byte, maxSignedMessageSize)}, MaxValueRequests)},
		&EnrollmentList{All: make([]byte, maxPayload)},
	} {
		raw, err := encodeFrame(messageTypeName(m), callOf(m), m, Runner.maxFrame())
		requireNoError(t, err)
		if received, err := serveBytes(raw); len(received) != 1 {
			t.Errorf("%T: got %v, want the message", m, err)
		}
	}
}

// Every frame that is accepted must encode to the same bytes again.
func FuzzParsedIsWrittenTheSame(f *testing.F) {
	for _, s := range samples() {
		f.Add(uncheckedFrame(f, messageTypeName(s.message), s.call, s.message)[4:])
	}
	f.Fuzz(checkCanonical)
}
