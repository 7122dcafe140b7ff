package sandbox

import (
	"encoding/binary"
	"errors"
	"reflect"
)

// errEncoding is returned if bytes are not the encoding of a value of the expected type.
var errEncoding = errors.New("malformed message")

// encodeValue encodes a spec or an exitReport. The agent and the shim are from the same build, so the format
// has no field names. Numbers and lengths are varints. Package json would make each run 5 % slower, because
// each new process must analyze the types first.
func encodeValue(value any) []byte { return appendValue(nil, reflect.ValueOf(value)) }

func appendValue(data []byte, v reflect.Value) []byte {
	switch v.Kind() {
	case reflect.Bool:
		if v.Bool() {
			return append(data, 1)
		}
		return append(data, 0)
	case reflect.Int:
		return binary.AppendUvarint(data, uint64(v.Int()))
	case reflect.String:
		return append(binary.AppendUvarint(data, uint64(v.Len())), v.String()...)
	case reflect.Slice:
		data = binary.AppendUvarint(data, uint64(v.Len()))
		for i := range v.Len() {
			data = appendValue(data, v.Index(i))
		}
	case reflect.Map:
		data = binary.AppendUvarint(data, uint64(v.Len()))
		for entry := v.MapRange(); entry.Next(); {
			data = appendValue(appendValue(data, entry.Key()), entry.Value())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			data = appendValue(data, v.Field(i))
		}
	default:
		return binary.AppendUvarint(data, v.Uint())
	}
	return data
}

// decodeValue reverses encodeValue. target points to a zero value.
func decodeValue(data []byte, target any) error {
	d := decoder{data: data}
	d.readValue(reflect.ValueOf(target).Elem())
	if d.isMalformed || len(d.data) > 0 {
		return errEncoding
	}
	return nil
}

// decoder holds the unread bytes of a message. After an error, it reads only zeros.
type decoder struct {
	data        []byte
	isMalformed bool
}

func (d *decoder) readNumber() uint64 {
	number, size := binary.Uvarint(d.data)
	if size <= 0 {
		*d = decoder{isMalformed: true}
		return 0
	}
	d.data = d.data[size:]
	return number
}

// readLength reads a number of elements. It limits allocations, because each element needs at least one byte.
func (d *decoder) readLength() int {
	length := d.readNumber()
	if length > uint64(len(d.data)) {
		*d = decoder{isMalformed: true}
		return 0
	}
	return int(length)
}

func (d *decoder) readValue(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(d.readNumber() != 0)
	case reflect.Int:
		v.SetInt(int64(d.readNumber()))
	case reflect.String:
		length := d.readLength()
		v.SetString(string(d.data[:length]))
		d.data = d.data[length:]
	case reflect.Slice:
		length := d.readLength()
		v.Grow(length)
		v.SetLen(length)
		for i := range length {
			d.readValue(v.Index(i))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range d.readLength() {
			key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			d.readValue(key)
			d.readValue(value)
			v.SetMapIndex(key, value)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			d.readValue(v.Field(i))
		}
	default:
		v.SetUint(d.readNumber())
	}
}
