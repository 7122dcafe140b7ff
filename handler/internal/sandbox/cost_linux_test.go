package sandbox

import "testing"

// BenchmarkSelfTest measures what each handler adds to the start of the agent.
func BenchmarkSelfTest(b *testing.B) {
	c := newConfinement(b, Config{})
	for b.Loop() {
		if _, err := c.SelfTest(); err != nil {
			b.Fatal(err)
		}
	}
}
