package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// RocketMQ's release lines, as package dialect names them. They sort by age.
const (
	line31 = "3.1"
	line49 = "4.9"
	line53 = "5.3"
)

// field ties a member of an object to a variable. The variable's value before reading is the default.
type field struct {
	name  string
	since string // the first release line with this member
	at    any    // *bool, *int32, *int64, *string, *Map[string, string] or *RetryPolicy
}

// decodeFields sets the variables whose members are present.
func decodeFields(o *value, fields []field) error {
	for _, f := range fields {
		v := o.field(f.name)
		if v.absent() {
			continue
		}
		if err := decodeField(v, f.at); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	return nil
}

func decodeField(v *value, at any) (err error) {
	if _, isString := at.(*string); !isString && v.kind == text {
		if v.text == "" || strings.EqualFold(v.text, "null") {
			return nil // fastjson keeps the default
		}
	}
	switch at := at.(type) {
	case *bool:
		*at, err = v.boolean()
	case *int32:
		var n int64
		n, err = v.integer(32)
		*at = int32(n)
	case *int64:
		*at, err = v.integer(64)
	case *string:
		*at, err = v.asText()
	case *Map[string, string]:
		err = decodeStrings(v, at)
	case *RetryPolicy:
		at.v = new(*v)
	}
	return err
}

func decodeStrings(v *value, into *Map[string, string]) error {
	return v.eachMember(func(name string, v *value) error {
		s, err := v.asText()
		if !v.absent() {
			into.Set(name, s)
		}
		return err
	})
}

// encodeFields returns an object with sorted members. A loaded object keeps all its members and gains the fields that
// differ from their defaults. A new object gets every field of its release line.
func encodeFields(read value, line string, fields, defaults []field) (o value) {
	o.setFields(read, line, fields, defaults)
	return o
}

// setFields is encodeFields that uses the memory of v again.
func (v *value) setFields(read value, line string, fields, defaults []field) {
	fresh := read.kind != object
	read.kind, read.members = object, append(v.members[:0], read.members...)
	*v = read
	v.expand()
	loaded := len(v.members)
	for i, f := range fields {
		to, known := encodeField(f.at), value{members: v.members[:loaded]}
		if at := known.get(f.name); at != nil {
			*at = to
			continue
		}
		lineWritesIt := fresh && f.since <= line
		if lineWritesIt || !to.equal(new(encodeField(defaults[i].at))) {
			v.members = append(v.members, member{name: f.name, value: to})
		}
	}
	v.sort()
}

func encodeField(at any) value {
	switch at := at.(type) {
	case *bool:
		return value{text: strconv.FormatBool(*at)}
	case *int32:
		return integer(int64(*at))
	case *int64:
		return integer(*at)
	case *string:
		return value{kind: text, text: *at}
	case *Map[string, string]:
		o := value{kind: object}
		for name, v := range at.All() {
			o.members = append(o.members, member{name: name, value: value{kind: text, text: v}})
		}
		return o
	case *RetryPolicy:
		return at.encode()
	}
	panic(fmt.Sprintf("config: unsupported field type %T", at))
}

func integer(n int64) value { return value{text: strconv.FormatInt(n, 10)} }

// equal reports whether two values are deeply equal.
func (v *value) equal(w *value) bool {
	sameShape := v.kind == w.kind && len(v.items) == len(w.items) && len(v.members) == len(w.members)
	if !sameShape || v.text != w.text || !slices.Equal(v.offsets, w.offsets) {
		return false
	}
	for i := range v.items {
		if !v.items[i].equal(&w.items[i]) {
			return false
		}
	}
	for i := range v.members {
		if v.members[i].name != w.members[i].name || !v.members[i].value.equal(&w.members[i].value) {
			return false
		}
	}
	return true
}
