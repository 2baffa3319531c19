package where

import (
	"bytes"
	"cmp"
	"math"
	"math/big"
	"strconv"
)

// kind is the type of a value.
type kind uint8

const (
	missing kind = iota // absent or null; as the kind of a term, not known before it runs
	failed              // could not be computed; Expr.problem says why
	boolean
	number
	text
	instant
	duration
	list
	object
)

func (k kind) String() string {
	return [...]string{"nil", "an error", "true or false", "a number", "text", "a time", "a duration", "a list", "an object"}[k]
}

// value is the result of a term. It is valid until the next message.
type value struct {
	kind    kind
	inexact bool     // the number is not an int64, and n holds the bits of a float64
	n       int64    // 0 or 1, a number, a time in µs since 1970, or a duration in ns
	b       []byte   // text, or the JSON of a number, list or object
	items   *[]value // of a list that is not JSON
}

func boolValue(b bool) value {
	if b {
		return value{kind: boolean, n: 1}
	}
	return value{kind: boolean}
}

func intValue(n int64) value   { return value{kind: number, n: n} }
func textValue(b []byte) value { return value{kind: text, b: b} }

func floatValue(f float64) value {
	return value{kind: number, inexact: true, n: int64(math.Float64bits(f))}
}

func (v value) known() bool    { return v.kind > failed }
func (v value) is(b bool) bool { return v.kind == boolean && (v.n == 1) == b }

func (v value) float() float64 {
	if v.inexact {
		return math.Float64frombits(uint64(v.n))
	}
	return float64(v.n)
}

// unknown returns the result of an operation on a and b, of which at least one is not known.
func unknown(a, b value) value {
	if a.kind == failed || b.kind == failed {
		return value{kind: failed}
	}
	return value{}
}

// elements yields the items of a list.
func (e *Expr) elements(v value, yield func(value) bool) {
	if v.items != nil {
		for _, item := range *v.items {
			if !yield(item) {
				return
			}
		}
		return
	}
	for raw, rest := cutJSON(v.b[1:]); raw != nil && yield(e.jsonValue(raw)); {
		raw, rest = cutJSON(rest)
	}
}

// maxDigits limits the text of a number, and so the cost of comparing it exactly.
const maxDigits = 300

// parseNumber reads a decimal number. It refuses leading zeros, because the id "007" is not the id 7.
func parseNumber(b []byte) (value, bool) {
	digits := bytes.TrimPrefix(b, []byte("-"))
	if len(digits) == 0 || len(digits) > maxDigits || !isDigit(digits[0]) {
		return value{}, false
	}
	leadingZero := len(digits) > 1 && digits[0] == '0' && isDigit(digits[1])
	if leadingZero {
		return value{}, false
	}
	whole := true
	for _, c := range digits {
		if !isDigit(c) {
			whole = false
			if c != '.' && c != 'e' && c != 'E' && c != '+' && c != '-' {
				return value{}, false
			}
		}
	}
	fitsInt64 := len(digits) < 19 || len(digits) == 19 && string(digits) <= "9223372036854775807"
	if whole && fitsInt64 {
		n, err := strconv.ParseInt(string(b), 10, 64)
		return value{kind: number, n: n, b: b}, err == nil
	}
	f, err := strconv.ParseFloat(string(b), 64)
	v := floatValue(f)
	v.b = b
	return v, err == nil
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// maxExact is the size from which a float64 no longer tells all integers apart.
const maxExact = 1 << 53

func compareNumbers(a, b value) int {
	if !a.inexact && !b.inexact {
		return cmp.Compare(a.n, b.n)
	}
	if order := cmp.Compare(a.float(), b.float()); order != 0 || math.Abs(a.float()) < maxExact {
		return order
	}
	return a.exact().Cmp(b.exact())
}

// exact returns a finite number as it was written.
func (v value) exact() *big.Rat {
	if !v.inexact {
		return big.NewRat(v.n, 1)
	}
	if r, ok := new(big.Rat).SetString(string(v.b)); ok {
		return r
	}
	return new(big.Rat).SetFloat64(v.float())
}

// convertible reports whether some values of one kind can stand for another.
func convertible(from, to kind) bool {
	if from == text {
		return to == number || to == boolean || to == instant
	}
	return from == number && to == instant
}

// convert returns v as the given kind, or unchanged if it does not spell such a value. Properties are always text, and
// many producers quote their 64-bit numbers.
func (e *Expr) convert(v value, to kind) value {
	switch {
	case !convertible(v.kind, to):
	case to == number:
		if n, ok := parseNumber(v.b); ok {
			return n
		}
	case to == boolean:
		if string(v.b) == "true" || string(v.b) == "false" {
			return boolValue(v.b[0] == 't')
		}
	case v.kind == text:
		if t, ok := parseAnyTime(normalTime(string(v.b)), e.now); ok {
			return value{kind: instant, n: t.UnixMicro()}
		}
	case math.Abs(v.float()) < maxSeconds:
		return value{kind: instant, n: int64(math.Round(v.float() * 1e6))}
	case math.Abs(v.float()) < maxSeconds*1000:
		return value{kind: instant, n: int64(v.float()) * 1000}
	}
	return v
}

// order compares two values. The result is a number with the sign of a-b, or is not known.
func (e *Expr) order(op string, a, b value) value {
	if !a.known() || !b.known() {
		return unknown(a, b)
	}
	if a.kind != b.kind {
		a, b = e.convert(a, b.kind), e.convert(b, a.kind)
	}
	switch {
	case a.kind != b.kind || a.kind >= list:
		return e.mismatch(op, a.kind, b.kind)
	case a.kind == text:
		return intValue(int64(bytes.Compare(a.b, b.b)))
	}
	return intValue(int64(compareNumbers(a, b)))
}

// equal compares two values. Lists are equal if their items are.
func (e *Expr) equal(op string, a, b value) value {
	if a.kind == list && b.kind == list {
		n := e.length(a)
		result := boolValue(n == e.length(b))
		for i := int64(0); i < n && !result.is(false); i++ {
			if !e.spend(len(a.b) + len(b.b)) {
				return value{kind: failed}
			}
			result = combine(false, result, e.equal(op, e.item(a, i), e.item(b, i)))
		}
		return result
	}
	v := e.order(op, a, b)
	if v.known() {
		return boolValue(v.n == 0)
	}
	return v
}

// combine is "or" if decisive is true, and "and" otherwise.
func combine(decisive bool, a, b value) value {
	switch {
	case a.is(decisive) || b.is(decisive):
		return boolValue(decisive)
	case a.known() && b.known():
		return boolValue(!decisive)
	}
	return unknown(a, b)
}

func negate(v value) value {
	if v.known() {
		return boolValue(v.is(false))
	}
	return v
}

func (e *Expr) length(v value) (n int64) {
	e.elements(v, func(value) bool { n++; return true })
	return n
}

// item returns an item of a list. A negative index counts from the end.
func (e *Expr) item(v value, index int64) (found value) {
	if index < 0 {
		index += e.length(v)
	}
	e.elements(v, func(item value) bool {
		index--
		if index == -1 {
			found = item
		}
		return index >= 0
	})
	return found
}
