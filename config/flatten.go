package config

import (
	"fmt"
	"strconv"
)

// maxValues limits the size of the result of Values.
const maxValues = 1 << 20

// Values maps the path of each value in a file, such as "offsetTable.T@G.0", to its text. Strings are quoted as in Go, and
// empty containers are "{}" or "[]". Among duplicate names the last one wins, as in RocketMQ. Errors are of type
// [*DamageError] and carry the given name.
func Values(name string, b []byte) (map[string]string, error) {
	if len(b) > maxFile {
		return nil, damage(name, fmt.Errorf("%d bytes, more than %d", len(b), maxFile))
	}
	v, err := parse(b)
	if err != nil {
		return nil, damage(name, err)
	}
	out := make(map[string]string)
	if !v.flatten("", out) {
		return nil, damage(name, fmt.Errorf("more than %d values", maxValues))
	}
	delete(out, memberNote) // no setting: a member and its copy are equal
	return out, nil
}

// flatten adds the values under path to out. It returns false if there are too many.
func (v *value) flatten(path string, out map[string]string) bool {
	v.expand()
	below := func(name string) string {
		if path == "" {
			return name
		}
		return path + "." + name
	}
	switch {
	case v.kind == object && len(v.members) > 0:
		for i := range v.members {
			if !v.members[i].value.flatten(below(v.members[i].name), out) {
				return false
			}
		}
		return true
	case v.kind == array && len(v.items) > 0:
		for i := range v.items {
			if !v.items[i].flatten(below(strconv.Itoa(i)), out) {
				return false
			}
		}
		return true
	}
	if len(out) >= maxValues {
		return false
	}
	switch v.kind {
	case object:
		out[path] = "{}"
	case array:
		out[path] = "[]"
	case text:
		out[path] = strconv.Quote(v.text)
	case literal:
		out[path] = v.text
	}
	return true
}
