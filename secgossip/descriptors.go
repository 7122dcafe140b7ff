package secgossip

import "github.com/secgossip/secgossip/secgossip/internal/transport"

// Descriptors is the number of file descriptors that a node needs: its connections, the journal, and one file
// that is being written.
const Descriptors = transport.Descriptors + 2
