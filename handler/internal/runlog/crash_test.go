package runlog

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// modelJob holds the real fate of the only job of an event.
type modelJob struct {
	event  Delivery
	ref    Ref // zero unless the current Log has queued the job
	starts int
	result outcome.State // of the latest start; empty while the job is running
}

// crashModel applies random steps and crashes to a Log, and compares the records with the real runs.
type crashModel struct {
	*testing.T
	random  *rand.Rand
	folder  string
	log     *Log
	jobs    []*modelJob
	synced  []byte // the lines after the latest sync
	hasLoss bool
}

func TestRandomCrashesGiveNoFalseStateAndNoSecondRun(t *testing.T) {
	for seed := range uint64(30) {
		m := &crashModel{T: t, random: rand.New(rand.NewPCG(seed, 5)), folder: t.TempDir()}
		m.log = startLog(t, m.folder)
		m.synced = readLines(t, m.folder)
		for step := range 120 {
			m.applyStep()
			m.checkRecords()
			if t.Failed() {
				t.Fatalf("seed %d, step %d", seed, step)
			}
		}
	}
}

func (m *crashModel) applyStep() {
	if len(m.jobs) == 0 || m.random.IntN(4) == 0 {
		m.jobs = append(m.jobs, &modelJob{event: newEvent(len(m.jobs))})
		m.jobs[len(m.jobs)-1].event.IsFromLog = false
		m.deliver(m.jobs[len(m.jobs)-1])
		return
	}
	job := m.jobs[max(0, len(m.jobs)-1-m.random.IntN(4))]
	switch {
	case m.random.IntN(10) == 0:
		m.crash()
	case job.ref == Ref{}:
		m.deliver(job)
	case job.starts > 0 && job.result == "":
		job.result = []outcome.State{outcome.Done, outcome.Failed}[m.random.IntN(2)]
		m.log.End(job.ref, Result{State: job.result})
		job.ref = Ref{}
	default:
		check(m, m.log.Begin(job.ref, newStart(false)))
		m.synced = readLines(m, m.folder)
		job.starts++
	}
}

func (m *crashModel) deliver(job *modelJob) {
	job.ref = deliverTo(m.log, job.event, "app")[0]
	job.event.IsFromLog = true
	if job.starts > 0 && job.ref != (Ref{}) {
		m.Errorf("event %s: got a second run, want none", job.event.ID)
	}
	if job.starts == 0 && job.ref == (Ref{}) && !m.hasLoss {
		m.Errorf("event %s: got no run, want a run", job.event.ID)
	}
}

// crash replaces the Log as after a kill, a power cut, a damaged byte or the loss of the file.
func (m *crashModel) crash() {
	content := readLines(m, m.folder)
	check(m, m.log.Close())
	fate := m.random.IntN(8)
	switch {
	case fate < 4: // each sector with unsynced lines may be lost
		for start := len(m.synced); start < len(content); start += sectorSize - start%sectorSize {
			if m.random.IntN(2) == 0 {
				clear(content[start:min(len(content), start+sectorSize-start%sectorSize)])
			}
		}
	case fate == 4:
		content[m.random.IntN(len(content))] ^= 1 << m.random.IntN(4)
		m.hasLoss = true
	}
	writeFile(m, m.folder, FileName, content)
	if fate == 5 {
		check(m, os.Remove(filepath.Join(m.folder, FileName)))
		m.hasLoss = true
	}
	m.log = openLog(m, m.folder)
	check(m, m.log.Sync())
	m.synced = readLines(m, m.folder)
	for _, job := range m.jobs {
		job.ref = Ref{}
	}
}

func (m *crashModel) checkRecords() {
	for _, job := range m.jobs {
		want := []outcome.State{outcome.Queued}
		if job.starts > 0 {
			want = []outcome.State{outcome.Begun, outcome.Interrupted, job.result}
		}
		if m.hasLoss {
			want = append(want, outcome.Unknown)
		}
		got := listStates(m.log, job.event)
		mayBeMissing := m.hasLoss || job.starts == 0
		if (len(got) == 0 && !mayBeMissing) || (len(got) > 0 && !slices.Contains(want, got[0])) {
			m.Errorf("event %s: got %q, want one of %q", job.event.ID, got, want)
		}
	}
}
