package config

import (
	"errors"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// The conversions in this file follow fastjson as RocketMQ 4.9.7 and 5.3.3 use it.

var (
	errNoObject  = errors.New("not an object")
	errNoText    = errors.New("not a string")
	errNoBool    = errors.New("not true or false")
	errNoInteger = errors.New("not an integer, or out of range")
	errNoKey     = errors.New("not a queue id or level")
	errNoTarget  = errors.New("$ref does not name an earlier entry of the table")
)

// valueError reports a well-formed value of the wrong type.
type valueError struct {
	error
	pos int
}

// invalid attaches the position of v to err.
func (v *value) invalid(err error) error { return &valueError{err, v.pos} }

// numberPattern matches a decimal number with an optional Java type suffix. Its bounds keep the conversion cheap.
var numberPattern = regexp.MustCompile(`^([+-]?\d{1,40}(?:\.\d{0,40})?(?:[eE][+-]?\d{1,3})?)[LSBFD]?$`)

func isDigits(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r < '0' || r > '9' })
}

// parseInteger accepts 2, 2.0, 2e3, 2L and 2,000. It drops a fraction, as Java does.
func parseInteger(s string, bits int) (int64, bool) {
	if n, err := strconv.ParseInt(s, 10, bits); err == nil {
		return n, true
	}
	match := numberPattern.FindStringSubmatch(strings.ReplaceAll(strings.TrimSpace(s), ",", ""))
	if match == nil {
		return 0, false
	}
	exact, ok := new(big.Rat).SetString(match[1]) // a float64 would round large offsets
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseInt(new(big.Int).Quo(exact.Num(), exact.Denom()).String(), 10, bits)
	return n, err == nil
}

// integer converts a number, with or without quotes.
func (v *value) integer(bits int) (int64, error) {
	n, ok := parseInteger(v.text, bits)
	if !ok {
		return 0, v.invalid(errNoInteger)
	}
	return n, nil
}

// boolean converts true, false and their other spellings. Of the numbers, only 1 is true.
func (v *value) boolean() (bool, error) {
	switch strings.ToLower(v.text) {
	case "true", "t", "y", "1":
		return true, nil
	case "false", "f", "n", "0":
		return false, nil
	}
	if n, ok := parseInteger(v.text, 64); ok && v.kind == literal {
		return n == 1, nil
	}
	return false, v.invalid(errNoBool)
}

// asText converts a string, a number or a boolean.
func (v *value) asText() (string, error) {
	if v.kind == object || v.kind == array {
		return "", v.invalid(errNoText)
	}
	return v.text, nil
}

// absent reports whether a member is missing or null.
func (v *value) absent() bool {
	if v == nil {
		return true
	}
	return v.kind == literal && v.text == "null"
}

// filterType returns the name of a filter type that was given in lower case or by its number.
func filterType(s string) string {
	for i, name := range []string{"SINGLE_TAG", "MULTI_TAG"} {
		if strings.EqualFold(s, name) || s == strconv.Itoa(i) {
			return name
		}
	}
	return s
}

// field returns the member that sets a Java field, or nil. It renames other spellings of the name, so that a rewritten
// file cannot hold two values for the field. If spellings differ, the first member wins.
func (v *value) field(name string) *value {
	var first *value
	renamed := false
	for i := range v.members {
		m := &v.members[i]
		if !namesField(m.name, name) && !namesField(strings.TrimPrefix(m.name, "is"), name) {
			continue
		}
		if first == nil {
			first = &m.value
		}
		if renamed = renamed || m.name != name; renamed {
			m.name, m.value = name, *first
		}
	}
	return v.get(name)
}

// namesField compares a key with a field name, which has only letters. It ignores case, hyphens and underscores.
func namesField(key, name string) bool {
	const lowerCase = 0x20
	for _, c := range []byte(key) {
		if c == '_' || c == '-' {
			continue
		}
		if name == "" || c|lowerCase != name[0]|lowerCase {
			return false
		}
		name = name[1:]
	}
	return name == ""
}

// resolveReferences replaces each entry {"$ref":"$.table.name"} with the entry that it names. Fastjson writes such an
// entry when two keys share one Java object.
func (v *value) resolveReferences(table string) error {
	var earlier map[string]*value // filled on demand, because references are rare
	indexed, copied := 0, 0
	for i := range v.members {
		ref := v.members[i].value.get("$ref")
		if ref == nil {
			continue
		}
		if earlier == nil {
			earlier = make(map[string]*value)
		}
		for ; indexed < i; indexed++ {
			earlier["$."+table+"."+v.members[indexed].name] = &v.members[indexed].value
		}
		target := earlier[strings.ReplaceAll(ref.text, `\`, "")]
		if target == nil {
			return ref.invalid(errNoTarget)
		}
		copied += target.count() + len(target.offsets)
		if copied > maxNodes {
			return ref.invalid(errors.New("the $ref entries expand to too many values"))
		}
		v.members[i].value = target.clone()
	}
	return nil
}
