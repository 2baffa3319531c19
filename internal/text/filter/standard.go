package filter

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"
)

// A work queue passes over a message for good, and no client of RocketMQ depends on its filter. So that filter means what it says,
// or is refused. This file has the differences from RocketMQ's decisions.

// ParseStandard is [ParseSelector] with the meaning that SQL gives to an expression:
//
//   - All of the expression counts. A rest such as "LIKE 'a%'" is an error.
//   - Numbers compare by their value, so "30.5" is greater than 30.
//   - A missing property is unknown, and so is the order of a text that is no number. Another condition can still decide.
//   - NOT covers a whole comparison, and a name alone means "= TRUE".
func ParseStandard(expression string) (*Selector, error) {
	return parse(expression, true)
}

// negation is the rule of SQL between AND and a comparison.
func (p *parser) negation() *node {
	if !p.standard || !p.sees("NOT") {
		return p.equality()
	}
	p.checkDepth(p.depth)
	p.next()
	p.depth++
	n := p.apply(opNot, p.condition(p.negation()))
	p.depth--
	return n
}

// standardEqual compares a text with a number or a boolean by its value. A text that has no such value differs.
func standardEqual(a, b value) verdict {
	if a.kind == null || b.kind == null {
		return unknown
	}
	if b.kind == text {
		a, b = b, a
	}
	switch {
	case b.kind == text:
		return verdictOf(a.text == b.text)
	case a.kind == text && b.kind == boolean:
		return verdictOf(strings.EqualFold(a.text, [...]string{no: "false", yes: "true"}[b.bits]))
	case a.kind == boolean || b.kind == boolean:
		return verdictOf(a == b)
	}
	return verdictOf(same.holds(a.number(), b.number()) == yes)
}

// number returns the number that a value is or spells, or NULL.
func (v value) number() value {
	if v.isNumber() {
		return v
	}
	if v.kind != text {
		return value{}
	}
	if n, ok := convert(v.text, integer64); ok {
		return n
	}
	unsigned, _ := cutSign(strings.TrimSpace(v.text))
	hasSuffix := strings.TrimRight(unsigned, "fFdD") != unsigned // Java reads "3d" as 3
	f, ok := parseFloat(v.text)
	if !ok || hasSuffix || math.IsNaN(f) {
		return value{}
	}
	return floatValue(f + 0) // the sum turns -0 into 0
}

// operatorInTag finds what people write for a list, a pattern or a condition.
var operatorInTag = regexp.MustCompile(`[*|&,;=<>!'"]|(?i)(^|\s)(or|and|not)\s`)

// CheckTags refuses a tag expression that would not select what it seems to.
func CheckTags(expression string) error {
	hasTag := false
	for tag := range Tags(expression) {
		hasTag = true
		if found := operatorInTag.FindString(tag); found != "" {
			return fmt.Errorf("%q would be part of a tag; join whole tags with ||, or use an SQL92 condition such as TAGS = '%s'",
				strings.TrimSpace(found), strings.ReplaceAll(shorten(tag), "'", "''"))
		}
	}
	if !hasTag && !AllTags(expression) {
		return errors.New("it has no tag")
	}
	return nil
}
