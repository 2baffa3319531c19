package fastjson

import (
	"iter"
	"strconv"
)

// Object appends the members of one object and sets the commas. Begin it with [OpenObject]. B is the text so far; after
// Key, the caller appends the member's value to it.
type Object struct {
	B     []byte
	empty bool
}

// OpenObject starts an object after b.
func OpenObject(b []byte) Object { return Object{append(b, '{'), true} }

// Key appends a member's key and returns the text. The caller appends the value and assigns the result to B.
func (o *Object) Key(name string) []byte {
	o.Comma()
	return AppendKey(o.B, name)
}

// Comma starts a member whose key is not a string: the caller appends key, colon and value to B.
func (o *Object) Comma() {
	if !o.empty {
		o.B = append(o.B, ',')
	}
	o.empty = false
}

// Text appends a member that is a string.
func (o *Object) Text(name, value string) { o.B = AppendString(o.Key(name), value) }

// Int appends a member that is a number.
func (o *Object) Int(name string, value int64) { o.B = strconv.AppendInt(o.Key(name), value, 10) }

// Bool appends a member that is true or false.
func (o *Object) Bool(name string, value bool) { o.B = strconv.AppendBool(o.Key(name), value) }

// Close ends the object and returns the whole text.
func (o *Object) Close() []byte { return append(o.B, '}') }

// AppendArray appends an array with one element per item.
func AppendArray[T any](b []byte, items []T, element func(b []byte, item T) []byte) []byte {
	b = append(b, '[')
	for i, item := range items {
		if i > 0 {
			b = append(b, ',')
		}
		b = element(b, item)
	}
	return append(b, ']')
}

// AppendObject appends an object with one member per pair.
func AppendObject[T any](b []byte, pairs iter.Seq2[string, T], value func(b []byte, v T) []byte) []byte {
	o := OpenObject(b)
	for name, v := range pairs {
		o.B = value(o.Key(name), v)
	}
	return o.Close()
}
