package link

// ConfirmRequest carries a member's request for a confirmation. Its result reports whether the runner applies those
// revocations and trust lists. The result of ConfirmTrust does not prove that, because the runner may refuse them.
type ConfirmRequest struct {
	returns[bool]
	Raw []byte
}

func (c *ConfirmRequest) isValid() bool { return len(c.Raw) <= maxSignedMessageSize }
