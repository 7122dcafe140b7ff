//go:build race

package sandbox

// RaceDetector reports whether this binary was built with the race detector. Runs then get no memory limit,
// because the detector's shadow memory exceeds every limit.
const RaceDetector = true
