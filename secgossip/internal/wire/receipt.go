package wire

import "fmt"

// A Receipt contains the key of an event. In a PacketReceiptRequest it asks whether the receiver has the
// event. In a PacketReceipt it confirms that the sender has the event. Protocol 5.9.
type Receipt struct {
	Event [ReceiptSize]byte
}

// Append appends the payload of a PacketReceiptRequest or PacketReceipt to dst.
func (r Receipt) Append(dst []byte) []byte { return append(dst, r.Event[:]...) }

// ParseReceipt reads the payload of a PacketReceiptRequest or PacketReceipt.
func ParseReceipt(payload []byte) (Receipt, error) {
	if len(payload) != ReceiptSize {
		return Receipt{}, fmt.Errorf("receipt: %d bytes, want %d", len(payload), ReceiptSize)
	}
	return Receipt{Event: [ReceiptSize]byte(payload)}, nil
}
