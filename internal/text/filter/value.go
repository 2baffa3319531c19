package filter

import (
	"cmp"
	"math"
	"strings"
)

// verdict is the result of a condition.
type verdict uint8

const (
	no verdict = iota
	yes
	unknown // SQL's NULL
	failed  // RocketMQ throws an exception here, and drops the message whatever the other conditions say
)

func verdictOf(b bool) verdict {
	if b {
		return yes
	}
	return no
}

func (v verdict) not() verdict {
	if v >= unknown {
		return v
	}
	return verdictOf(v == no)
}

func (v verdict) value() value {
	return value{kind: [...]kind{no: boolean, yes: boolean, unknown: null, failed: failure}[v], bits: int64(v)}
}

// kind is the type of a value. The numbers come last.
type kind uint8

const (
	null kind = iota
	failure
	boolean
	text
	integer32
	integer64
	float
)

// value is a constant, a property or the result of an operator.
type value struct {
	kind kind
	bits int64 // an integer, a verdict or the bits of a float64
	text string
}

func floatValue(f float64) value { return value{kind: float, bits: int64(math.Float64bits(f))} }

func (v value) isNumber() bool { return v.kind >= integer32 }

func (v value) float() float64 {
	if v.kind == float {
		return math.Float64frombits(uint64(v.bits))
	}
	return float64(v.bits)
}

// negate returns NULL for anything but a number, and so for every property.
func (v value) negate() value {
	switch v.kind {
	case float:
		return floatValue(-v.float())
	case integer32, integer64, failure:
		return value{kind: v.kind, bits: -v.bits}
	default:
		return value{}
	}
}

// convert reads a text as a boolean or a number.
func convert(s string, to kind) (v value, ok bool) {
	v.kind = to
	switch to {
	case integer32:
		v.bits, ok = parseInteger(s, 32)
	case integer64:
		v.bits, ok = parseInteger(s, 64)
	case float:
		f, isFloat := parseFloat(s)
		return floatValue(f), isFloat
	default:
		return verdictOf(strings.EqualFold(s, "true")).value(), true
	}
	return v, ok
}

// order is a set of the outcomes of a comparison.
type order uint8

const (
	less order = 1 << iota
	same
	greater
)

// holds compares two values. A text takes the type of the other side, so "3.5" fails beside an integer.
func (o order) holds(a, b value) verdict {
	okA, okB := true, true
	switch {
	case a.kind == null:
		return unknown
	case a.kind == failure, b.kind == failure, a.kind == boolean && b.kind == text:
		return failed
	case b.kind == null:
		return unknown
	case a.kind == text && b.kind == text:
		a, okA = convert(a.text, float)
		b, okB = convert(b.text, float)
	case a.kind == text:
		a, okA = convert(a.text, b.kind)
	case b.kind == text:
		b, okB = convert(b.text, a.kind)
	}
	sign := cmp.Compare(a.bits, b.bits)
	switch {
	case !okA || !okB:
		return failed
	case a.isNumber() != b.isNumber():
		return no
	case a.kind == float || b.kind == float:
		sign = compareFloats(a.float(), b.float())
	}
	return verdictOf(o&(less<<(sign+1)) != 0)
}

// equal differs from SQL: NULL equals NULL, and NULL on the right side alone gives FALSE.
func equal(a, b value) verdict {
	switch {
	case a.kind == failure || b.kind == failure:
		return failed
	case b.kind == null:
		return verdictOf(a.kind == null)
	case a.kind == text && b.kind == text:
		return verdictOf(a.text == b.text)
	}
	return same.holds(a, b)
}
