package main

import (
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// The last field of each record of the API that its view knows. Views have the names and the order of the releases.
const (
	lastHandlerField protoreflect.FieldNumber = 15
	lastRunField     protoreflect.FieldNumber = 16
	lastMemberField  protoreflect.FieldNumber = 17
)

// record is a record of the API as --json shows it: its view, and behind that the fields that the API has got since. So
// a new field is declared in agent.proto alone, and is shown.
type record struct {
	view      any
	message   protoreflect.Message
	lastField protoreflect.FieldNumber
}

// recordsOf returns records for --json.
func recordsOf[M proto.Message, V any](messages []M, viewOf func(M) V, last protoreflect.FieldNumber) []record {
	records := []record{}
	for _, m := range messages {
		records = append(records, record{viewOf(m), m.ProtoReflect(), last})
	}
	return records
}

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
		text = text[:len(text)-1] // without the brace at the end
		if len(text) > 1 {
			text = append(text, ',')
		}
		text = fmt.Appendf(text, "%q:%s}", field.Name(), value)
	}
	return text, nil
}

// valueOf returns the value of a field for package json.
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
		value.Map().Range(func(key protoreflect.MapKey, one protoreflect.Value) bool {
			entries[key.String()] = singleValue(field.MapValue(), one)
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
	if at, ok := value.Message().Interface().(*timestamppb.Timestamp); ok {
		return at.AsTime()
	}
	return record{view: struct{}{}, message: value.Message()}
}
