package sandbox

import "testing"

// BenchmarkSelfTest measures the time that each handler adds to the agent's startup.
func BenchmarkSelfTest(b *testing.B) {
	c := newConfinement(b, Config{})
	for b.Loop() {
		if _, err := c.SelfTest(); err != nil {
			b.Fatal(err)
		}
	}
}
