package term

import (
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
)

// These constants hold the highest protobuf field number that each view type covers. The view types preserve
// the released names and order of JSON fields.
const (
	LastHandlerField protoreflect.FieldNumber = 15
	LastRunField     protoreflect.FieldNumber = 17
	LastMemberField  protoreflect.FieldNumber = 17
)

// record encodes an API message as JSON. It writes the view first, and then each set field of the message
// whose number exceeds lastField. A new field in agent.proto therefore appears in the output without a change
// to the view.
type record struct {
	view      any
	message   protoreflect.Message
	lastField protoreflect.FieldNumber
}

// RecordsOf converts API messages to records for JSON output.
func RecordsOf[M proto.Message, V any](messages []M, viewOf func(M) V, last protoreflect.FieldNumber) []record {
	return lists.Convert(messages, func(m M) record { return record{viewOf(m), m.ProtoReflect(), last} })
}

// MarshalJSON implements json.Marshaler.
func (r record) MarshalJSON() ([]byte, error) {
	text, err := json.Marshal(r.view)
	if err != nil {
		return nil, err
	}
	fields := r.message.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		if field.Number() <= r.lastField || !r.message.Has(field) {
			continue
		}
		value, err := json.Marshal(valueOf(field, r.message.Get(field)))
		if err != nil {
			return nil, err
		}
		text = text[:len(text)-1] // remove the closing brace
		if len(text) > 1 {
			text = append(text, ',')
		}
		text = fmt.Appendf(text, "%q:%s}", field.Name(), value)
	}
	return text, nil
}

// valueOf converts the value of a protobuf field to a value that encoding/json can marshal.
func valueOf(field protoreflect.FieldDescriptor, value protoreflect.Value) any {
	switch {
	case field.IsList():
		list := make([]any, value.List().Len())
		for i := range list {
			list[i] = singleValue(field, value.List().Get(i))
		}
		return list
	case field.IsMap():
		entries := make(map[string]any)
		value.Map().Range(func(key protoreflect.MapKey, item protoreflect.Value) bool {
			entries[key.String()] = singleValue(field.MapValue(), item)
			return true
		})
		return entries
	}
	return singleValue(field, value)
}

func singleValue(field protoreflect.FieldDescriptor, value protoreflect.Value) any {
	if field.Message() == nil {
		return value.Interface()
	}
	if timestamp, ok := value.Message().Interface().(*timestamppb.Timestamp); ok {
		return timestamp.AsTime()
	}
	return record{view: struct{}{}, message: value.Message()}
}
