//go:build !race

package sandbox

// RaceDetector reports whether this binary was built with the race detector.
const RaceDetector = false
