package homedir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/truststates"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

func TestRecordsOfAnotherClusterAreRefused(t *testing.T) {
	f := homes(t)
	own, err := f.node.Node().ReadRecords(f.node.DefaultStateDir())
	foreign, foreignErr := f.foreignHome.Node().ReadRecords(f.foreignHome.DefaultStateDir())
	if err := errors.Join(err, foreignErr); err != nil {
		t.Fatal(err)
	}
	if _, err := f.client.Root().ImportRecords(foreign, t.TempDir(), time.Now()); err == nil {
		t.Error("the records of another cluster were accepted")
	}
	own.State["../escaped"] = []byte("text")
	folder := t.TempDir()
	if _, err := f.client.Root().ImportRecords(own, folder, time.Now()); err != nil {
		t.Fatal(err)
	}
	if homeFileExists(filepath.Join(folder, "../escaped")) {
		t.Error("a host has chosen a path on the laptop")
	}
}

// Invented records must not make a plan call the key of an unknown node verified.
func FuzzImportRecords(f *testing.F) {
	for i := range listRecordFiles() {
		f.Add(uint8(i), []byte("\x82\x41a\x41b"))
	}
	f.Fuzz(func(t *testing.T, file uint8, content []byte) {
		h, names, now := homes(t), listRecordFiles(), time.Now()
		records, err := h.node.Node().ReadRecords(h.node.DefaultStateDir())
		if err != nil {
			t.Fatal(err)
		}
		records.State[names[int(file)%len(names)]] = content
		imported, err := h.client.Root().ImportRecords(records, t.TempDir(), now)
		if err != nil {
			t.Fatal(err)
		}
		checkUnknownNodeIsUnverified(t, imported, now)
	})
}

func FuzzImportRecordsInEachState(f *testing.F) {
	states, names, now := truststates.All(f), listRecordFiles(), truststates.Now
	for number := range states {
		f.Add(uint8(number), uint8(number), []byte("\x82\x41a\x41b"))
	}
	f.Fuzz(func(t *testing.T, number, file uint8, content []byte) {
		state, laptop := states[int(number)%len(states)], Home(t.TempDir())
		root := state.NewRoot(t)
		request := pki.NodeRequest{Name: "a", SigningKey: truststates.PublicKey(100), AgreementKey: [32]byte{9}}
		host, err := root.Node(request, now)
		if err := errors.Join(err, os.WriteFile(laptop.filePath(fileBundle), root.Trust().Bundle(), 0o600)); err != nil {
			t.Fatal(err)
		}
		imported, err := laptop.Root().ImportRecords(Records{
			Bundle: root.Trust().Bundle(), Credential: host.Credential,
			State: map[string][]byte{names[int(file)%len(names)]: content},
		}, t.TempDir(), now)
		if err != nil {
			t.Fatal(err)
		}
		state.Apply(imported.trust)
		checkUnknownNodeIsUnverified(t, imported, now)
	})
}

func checkUnknownNodeIsUnverified(t *testing.T, imported *MemberRecords, now time.Time) {
	_, _ = imported.PlanRecovery(Theft{Name: "web-1", Since: now}, now) // must not panic
	lines, _ := imported.DescribeRevocation(secgossip.RevocationRequest{Verb: "evict", Name: "web-9"}, now)
	for _, line := range lines {
		if line.IsVerified && line.Key != [32]byte{} {
			t.Errorf("%+v is verified", line)
		}
	}
}
