package filter

import (
	"cmp"
	"math"
	"strconv"
	"strings"
	"unicode"
)

// parseInteger reads a signed integer of 32 or 64 bits as Java does: without spaces, but with the digits of any script.
func parseInteger(s string, bits int) (int64, bool) {
	s, negative := cutSign(s)
	most := uint64(1)<<(bits-1) - 1
	if negative {
		most++
	}
	var n uint64
	for _, r := range s {
		d, ok := digitValue(r)
		if !ok || n > (most-d)/10 {
			return 0, false
		}
		n = n*10 + d
	}
	if negative {
		n = -n
	}
	return int64(n), s != ""
}

// digitValue knows only the digits that fit into one char of Java.
func digitValue(r rune) (uint64, bool) {
	for _, digits := range unicode.Nd.R16 {
		if r <= rune(digits.Hi) {
			return uint64(r-rune(digits.Lo)) % 10, r >= rune(digits.Lo)
		}
	}
	return 0, false
}

// parseFloat reads a double as Java does. It checks the form itself, because strconv accepts other forms and allocates its errors.
func parseFloat(s string) (float64, bool) {
	s = strings.TrimFunc(s, func(r rune) bool { return r <= ' ' })
	s, negative := cutSign(s)
	if s != "NaN" && s != "Infinity" {
		if s != "" && startsWithAny(s[len(s)-1:], "fFdD") {
			s = s[:len(s)-1]
		}
		if !isFloat(s) {
			return 0, false
		}
	}
	f, _ := strconv.ParseFloat(s, 64) // an overflow gives infinity, as in Java
	if negative {
		f = -f
	}
	return f, true
}

// isFloat reports whether s is a decimal or hexadecimal number without a sign.
func isFloat(s string) bool {
	count, marks := countDigits, "eE"
	hex := strings.HasPrefix(s, "0x") || strings.HasPrefix(s, "0X")
	if hex {
		s, count, marks = s[2:], countHexDigits, "pP"
	}
	whole := count(s)
	s = strings.TrimPrefix(s[whole:], ".")
	fraction := count(s)
	s = s[fraction:]
	lacksExponent := hex && s == "" // only a decimal number may leave it out
	return whole+fraction > 0 && exponentLength(s, marks) == len(s) && !lacksExponent
}

// exponentLength returns the length of the exponent at the start of s, or 0.
func exponentLength(s, marks string) int {
	if !startsWithAny(s, marks) {
		return 0
	}
	digits, _ := cutSign(s[1:])
	if n := countDigits(digits); n > 0 {
		return len(s) - len(digits) + n
	}
	return 0
}

// compareFloats uses Java's total order: -0 is less than 0, and NaN is the greatest number.
func compareFloats(a, b float64) int {
	if a == 0 && b == 0 {
		a, b = math.Copysign(1, a), math.Copysign(1, b)
	}
	return cmp.Compare(-b, -a) // package cmp puts NaN first
}

func cutSign(s string) (rest string, negative bool) {
	if s != "" && (s[0] == '+' || s[0] == '-') {
		return s[1:], s[0] == '-'
	}
	return s, false
}

func countDigits(s string) (n int) {
	for n < len(s) && isDigit(s[n]) {
		n++
	}
	return n
}

func countHexDigits(s string) int { return len(s) - len(strings.TrimLeft(s, "0123456789abcdefABCDEF")) }

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func startsWithAny(s, chars string) bool { return s != "" && strings.IndexByte(chars, s[0]) >= 0 }
