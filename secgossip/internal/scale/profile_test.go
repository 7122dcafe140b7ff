package scale

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// profiler measures the CPU time of labelled goroutines. It runs outside the bubble, where it would stop the clock.
type profiler struct {
	requests chan string // names of the finished operations; closing it stops the profiler
	results  chan time.Duration
}

func startProfiler() *profiler {
	p := &profiler{requests: make(chan string), results: make(chan time.Duration)}
	go func() {
		var profile bytes.Buffer
		defer pprof.StopCPUProfile()
		for name := range p.requests {
			pprof.StopCPUProfile()
			if *profiles != "" && name != "" {
				_ = os.WriteFile(filepath.Join(*profiles, strings.ReplaceAll(name, " ", "-")), profile.Bytes(), 0o600)
			}
			used := sumLabelledSamples(profile.Bytes())
			profile.Reset()
			_ = pprof.StartCPUProfile(&profile)
			p.results <- used
		}
	}()
	return p
}

// restart returns the CPU time since the previous call. With -profiles, it saves that profile under the given name.
func (p *profiler) restart(name string) time.Duration {
	p.requests <- name
	return <-p.results
}

// sumLabelledSamples returns the CPU time of the samples with a label.
func sumLabelledSamples(profile []byte) (sum time.Duration) {
	const sampleField, valuesField, labelField, samplePeriod = 2, 2, 3, 10 * time.Millisecond
	reader, err := gzip.NewReader(bytes.NewReader(profile))
	if err != nil {
		return 0
	}
	message, _ := io.ReadAll(reader)
	for _, sample := range findFields(message, sampleField) {
		if len(findFields(sample, labelField)) > 0 {
			count, _ := protowire.ConsumeVarint(findFields(sample, valuesField)[0])
			sum += time.Duration(count) * samplePeriod
		}
	}
	return sum
}

// findFields returns the contents of the fields with this number in a protobuf message.
func findFields(message []byte, wanted protowire.Number) (all [][]byte) {
	for len(message) > 0 {
		number, kind, tagSize := protowire.ConsumeTag(message)
		size := protowire.ConsumeFieldValue(number, kind, message[tagSize:])
		content := message[tagSize : tagSize+size]
		if kind == protowire.BytesType {
			content, _ = protowire.ConsumeBytes(content)
		}
		if number == wanted {
			all = append(all, content)
		}
		message = message[tagSize+size:]
	}
	return all
}

// runAsKeeper labels f and its goroutines, so that a CPU profile separates the real node from the stubs.
func runAsKeeper(f func()) {
	pprof.Do(context.Background(), pprof.Labels("host", "real"), func(context.Context) { f() })
}
