package filter

import (
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/message"
)

type operator uint8

// The operators from opNot on are conditions.
const (
	opConstant operator = iota
	opProperty
	opMinus
	opNot
	opAnd
	opOr
	opEqual
	opOrder
	opBetween
	opIn
	opContains
	opStartsWith
	opEndsWith
)

// node is an operator with its operands.
type node struct {
	op       operator
	order    order // of opOrder
	negated  bool  // NOT before IN or a search
	standard bool  // see ParseStandard
	height   int16
	at       int   // where the node starts in the expression
	constant value // also a property's name, or the text that is searched
	operands []*node
	list     []string // of opIn, sorted
}

func (n *node) evaluate(p message.Properties) value {
	switch n.op {
	case opConstant:
		return n.constant
	case opProperty:
		if s, ok := p.Get(n.constant.text); ok {
			return value{kind: text, text: s}
		}
		return value{}
	case opMinus:
		return n.numeric(0, p).negate()
	default:
		return n.decide(p).value()
	}
}

// numeric evaluates an operand that should be a number. RocketMQ leaves its type to the other side of a comparison.
func (n *node) numeric(operand int, p message.Properties) value {
	v := n.operands[operand].evaluate(p)
	if n.standard {
		return v.number()
	}
	return v
}

func (n *node) decide(p message.Properties) verdict {
	switch n.op {
	case opNot:
		return n.operands[0].decide(p).not()
	case opAnd:
		return n.decideSeries(p, no)
	case opOr:
		return n.decideSeries(p, yes)
	case opEqual:
		a, b := n.operands[0].evaluate(p), n.operands[1].evaluate(p)
		if n.standard {
			return standardEqual(a, b)
		}
		return equal(a, b)
	case opOrder:
		return n.order.holds(n.numeric(0, p), n.numeric(1, p))
	case opBetween:
		return n.decideBetween(p)
	case opIn:
		if v := n.operands[0].evaluate(p); v.kind == text {
			_, found := slices.BinarySearch(n.list, v.text)
			return verdictOf(found != n.negated)
		}
		return unknown
	case opContains:
		return n.search(p, strings.Contains)
	case opStartsWith:
		return n.search(p, strings.HasPrefix)
	case opEndsWith:
		return n.search(p, strings.HasSuffix)
	default: // a property alone is never true, even if it says "true"
		if v := n.evaluate(p); v.kind != null {
			return verdictOf(v == yes.value())
		}
		return unknown
	}
}

// decideSeries stops at the first decisive operand, so a later one cannot fail.
func (n *node) decideSeries(p message.Properties, decisive verdict) verdict {
	result := decisive.not()
	for _, operand := range n.operands {
		v := operand.decide(p)
		if v == decisive || v == failed {
			return v
		}
		result = max(result, v)
	}
	return result
}

func (n *node) decideBetween(p message.Properties) verdict {
	v := n.numeric(0, p)
	low := (greater | same).holds(v, n.numeric(1, p))
	if low == no || low == failed {
		return low
	}
	if high := (less | same).holds(v, n.numeric(2, p)); high != yes {
		return high
	}
	return low
}

// search is false in RocketMQ for an empty pattern or a missing property, with or without NOT.
func (n *node) search(p message.Properties, has func(s, part string) bool) verdict {
	if n.constant.text == "" && !n.standard {
		return no
	}
	v := n.operands[0].evaluate(p)
	if v.kind == failure {
		return failed
	}
	if v.kind != text && n.standard {
		return unknown
	}
	return verdictOf(v.kind == text && has(v.text, n.constant.text) != n.negated)
}
