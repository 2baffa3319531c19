package config

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
)

// kind is the type of a JSON value.
type kind int

const (
	literal kind = iota // a number, true, false or null
	text
	array
	object
)

// value is a JSON value with enough layout information to write it back unchanged.
type value struct {
	kind    kind
	pos     int    // position in the file, for error messages
	text    string // content of a literal or a string
	items   []value
	spread  bool  // an array with each item on a line of its own
	inner   int32 // of a literal that is a formatted object: the number of values in it
	members []member
	// offsets replaces members in an object such as {0:5,3:7}. It saves memory, because a file may have millions of them.
	offsets []offset
}

// offset is a member with a bare key and an integer.
type offset struct {
	key int32
	at  int64
}

// expand converts the offsets to ordinary members.
func (v *value) expand() {
	for _, o := range v.offsets {
		m := member{name: strconv.Itoa(int(o.key)), bare: true, value: integer(o.at)}
		m.value.pos = v.pos
		v.members = append(v.members, m)
	}
	v.offsets = nil
}

// count returns the number of values that count against maxNodes.
func (v *value) count() int {
	n := 1 + int(v.inner)
	for i := range v.items {
		n += v.items[i].count()
	}
	for i := range v.members {
		n += v.members[i].value.count()
	}
	return n
}

// member is an entry of an object.
type member struct {
	name  string
	bare  bool // an integer key without quotes
	value value
}

// get returns the named member, or nil. Among duplicates the last one wins, as in RocketMQ.
func (v *value) get(name string) *value {
	for i := range slices.Backward(v.members) {
		if v.members[i].name == name {
			return &v.members[i].value
		}
	}
	return nil
}

// eachMember calls f for each member of an object. It stops at the first error and adds the member's name to it.
func (v *value) eachMember(f func(name string, v *value) error) error {
	if v.kind != object {
		return v.invalid(errNoObject)
	}
	v.expand()
	for i := range v.members {
		m := &v.members[i]
		if err := f(m.name, &m.value); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	return nil
}

// set replaces the named member, or appends it.
func (v *value) set(name string, to value) {
	v.expand()
	if at := v.get(name); at != nil {
		*at = to
		return
	}
	v.members = append(v.members, member{name: name, value: to})
}

// remove deletes the named members.
func (v *value) remove(names ...string) {
	v.members = slices.DeleteFunc(v.members, func(m member) bool { return slices.Contains(names, m.name) })
}

// sort orders the members by name, as fastjson does for the fields of a Java object.
func (v *value) sort() {
	for i := 1; i < len(v.members); i++ {
		if v.members[i].name < v.members[i-1].name {
			slices.SortStableFunc(v.members, func(a, b member) int { return cmp.Compare(a.name, b.name) })
			return
		}
	}
}

// clone returns a copy whose members can be set without changing v.
func (v value) clone() value {
	v.members = slices.Clone(v.members)
	return v
}
