package rpcauth

import (
	"fmt"
	"testing"
)

// CheckTokenSize must accept exactly the grants whose events fit into a packet with each payload.
func TestAcceptedGrantsLeaveRoomForEachPayload(t *testing.T) {
	c := newCluster(t, "prod")
	v := NewVerifier(c.trust)
	var grants []Grant
	for i := range 40 {
		grants = append(grants, Grant(fmt.Sprintf("event:deploy-service-%02d", i)))
		token, longest := c.token(t, "ops", grants...), 0
		for _, size := range []int{0, 30, 41, 200, MaxEventPayload, MaxLargePayload} {
			req := EventRequest{Cluster: c.trust.Cluster(), Name: "deploy-service-00", Payload: make([]byte, size), Coalesce: true}
			raw, err := SignEvent(testKey("ops"), token, req, start)
			if err != nil {
				t.Fatal(err)
			}
			signed, appended := SplitEvent(raw)
			longest = max(longest, len(signed))
			if e, err := v.VerifyEvent(raw, start); err != nil || size <= MaxEventPayload && len(e.Payload) != size {
				t.Fatalf("%d grants: got %v (%v), want a payload of %d bytes", len(grants), e, err, size)
			}
			if appended != nil {
				appended[0]++
				_, err := v.VerifyEvent(raw, start)
				wantError(t, "a changed payload", err, ErrMalformed)
			}
		}
		if err := CheckTokenSize("ops", grants); (err == nil) != (longest <= maxEventPacketBytes) {
			t.Errorf("%d grants: got %v for events of up to %d bytes; %d bytes fit", len(grants), err, longest, maxEventPacketBytes)
		}
	}
}
