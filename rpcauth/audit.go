package rpcauth

import (
	"time"

	"github.com/secgossip/secgossip/pki"
)

// AuditRecord describes one decision of a Gate. Text from an unauthenticated caller appears in it only in
// quoted form.
type AuditRecord struct {
	Time    time.Time
	Who     pki.Name // name in the verified certificate; empty if there was none
	Token   string   // token id; empty if no token was accepted
	What    string   // procedure; empty if the procedure does not exist
	Verdict Verdict
	Reason  string // reason of a refusal, for the operator; otherwise empty
	Source  string // address and port of the caller
	Skipped uint64 // number of rate-limited calls since the last such record
}

// Verdict is the decision about a call: "allowed", or the Connect and gRPC error code of the refusal.
type Verdict string

const (
	Allowed           Verdict = "allowed"
	Unauthenticated   Verdict = "unauthenticated"    // caller has no valid certificate and token
	PermissionDenied  Verdict = "permission_denied"  // grant missing; the response names the grant
	Unimplemented     Verdict = "unimplemented"      // caller authenticated, but the procedure does not exist
	ResourceExhausted Verdict = "resource_exhausted" // refused without a check after too many failures
)
