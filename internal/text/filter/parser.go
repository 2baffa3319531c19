package filter

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// parser has one method for each rule of the grammar. They return a node even after an error.
type parser struct {
	scanner
	depth    int
	standard bool // see ParseStandard
}

func (p *parser) or() *node  { return p.series("OR", opOr, p.and) }
func (p *parser) and() *node { return p.series("AND", opAnd, p.negation) }

func (p *parser) series(keyword string, op operator, part func() *node) *node {
	first := part()
	if !p.sees(keyword) {
		return first
	}
	parts := []*node{p.condition(first)}
	for p.accept(keyword) {
		parts = append(parts, p.condition(part()))
	}
	return p.apply(op, parts...)
}

func (p *parser) equality() *node {
	n := p.relation()
	for {
		switch {
		case p.accept("="):
			n = p.equal(n, p.relation())
		case p.accept("<>"):
			n = p.apply(opNot, p.equal(n, p.relation()))
		case p.accept("IS"):
			n = p.apply(opEqual, n, &node{})
			n.standard = false // for RocketMQ, NULL equals NULL
			if p.accept("NOT") {
				n = p.apply(opNot, n)
			}
			p.expect("NULL")
		default:
			return n
		}
	}
}

func (p *parser) equal(a, b *node) *node {
	switch {
	case a.isConstant(null) || b.isConstant(null):
		p.fail(a.at, "NULL cannot be compared; write IS NULL or IS NOT NULL")
	case a.isConstant(boolean) && b.op == opConstant && !b.isConstant(boolean):
		p.fail(b.at, "TRUE and FALSE cannot be compared with a number or a string")
	}
	return p.apply(opEqual, a, b)
}

func (p *parser) relation() *node {
	n := p.operand()
	for {
		switch negated := p.accept("NOT"); {
		case p.accept("BETWEEN"):
			n = p.between(n, negated)
		case p.accept("IN"):
			n = p.in(n, negated)
		case p.accept("CONTAINS"):
			n = p.search(opContains, n, negated)
		case p.accept("STARTSWITH"):
			n = p.search(opStartsWith, n, negated)
		case p.accept("ENDSWITH"):
			n = p.search(opEndsWith, n, negated)
		case negated:
			p.expected("BETWEEN, IN, CONTAINS, STARTSWITH or ENDSWITH")
		case p.accept("<"):
			n = p.compare(n, less)
		case p.accept("<="):
			n = p.compare(n, less|same)
		case p.accept(">"):
			n = p.compare(n, greater)
		case p.accept(">="):
			n = p.compare(n, greater|same)
		default:
			return n
		}
	}
}

func (p *parser) compare(left *node, o order) *node {
	n := p.apply(opOrder, p.numeric(left), p.numeric(p.operand()))
	n.order = o
	return n
}

// between refuses reversed bounds only where RocketMQ does: without NOT and without a minus sign.
func (p *parser) between(left *node, negated bool) *node {
	low := p.numeric(p.operand())
	p.expect("AND")
	high := p.numeric(p.operand())
	n := p.apply(opBetween, p.numeric(left), low, high)
	if negated {
		return p.apply(opNot, n)
	}
	if low.op == opConstant && high.op == opConstant && greater.holds(low.constant, high.constant) == yes {
		p.fail(low.at, "BETWEEN needs the lower bound first")
	}
	return n
}

func (p *parser) in(left *node, negated bool) *node {
	if left.op != opProperty {
		p.fail(left.at, "expected the name of a property before IN")
	}
	n := p.apply(opIn, left)
	p.expect("(")
	n.negated, n.list = negated, []string{p.quoted()}
	for p.accept(",") {
		n.list = append(n.list, p.quoted())
	}
	p.expect(")")
	slices.Sort(n.list)
	return n
}

func (p *parser) search(op operator, left *node, negated bool) *node {
	n := p.apply(op, left)
	n.negated, n.constant.text = negated, p.quoted()
	return n
}

func (p *parser) operand() (n *node) {
	at := p.start
	p.checkDepth(p.depth)
	p.depth++
	switch {
	case p.accept("+"):
		n = p.operand()
	case p.accept("-"):
		n = p.apply(opMinus, p.operand())
	case p.accept("NOT"):
		n = p.apply(opNot, p.condition(p.operand()))
	case p.accept("("):
		n = p.or()
		p.expect(")")
	case p.class == nameToken:
		n = &node{op: opProperty, constant: value{text: p.token}}
		p.next()
	default:
		n = &node{constant: p.literal()}
		p.next()
	}
	p.depth--
	n.at = at
	return n
}

func (p *parser) literal() value {
	switch {
	case p.class == stringToken:
		return value{kind: text, text: p.token}
	case p.class == integerToken: // the size decides the type; the suffix does not
		for _, k := range []kind{integer32, integer64} {
			if v, ok := convert(strings.TrimRight(p.token, "lL"), k); ok {
				return v
			}
		}
		p.fail(p.start, "the integer needs more than 64 bits; add a decimal point or quotes")
	case p.class == floatToken:
		f, _ := parseFloat(p.token)
		isLargeEnough := f > 0 || p.standard
		if isLargeEnough && f <= math.MaxFloat64 {
			return floatValue(f)
		}
		p.fail(p.start, "expected a decimal number from 4.9e-324 to 1.79e308; RocketMQ refuses 0.0 too, so write 0 or 4.9e-324")
	case p.sees("TRUE"), p.sees("FALSE"):
		return verdictOf(p.sees("TRUE")).value()
	case !p.sees("NULL"):
		p.expected("a name, a number or a string")
	}
	return value{}
}

func (p *parser) quoted() string {
	if p.class != stringToken {
		p.expected("a string in single quotes")
	}
	s := p.token
	p.next()
	return s
}

// condition refuses a node that cannot be true or false.
func (p *parser) condition(n *node) *node {
	isValueConstant := n.op == opConstant && n.constant.kind >= text
	if n.op == opMinus || isValueConstant {
		p.fail(n.at, "expected a condition such as a = 1, found only a value")
	}
	if p.standard && n.op == opProperty {
		return p.apply(opEqual, n, &node{constant: yes.value()})
	}
	return n
}

// numeric refuses a node that has no order.
func (p *parser) numeric(n *node) *node {
	switch {
	case n.op == opNot:
		p.fail(n.at, "a condition has no order; put parentheses after NOT, as in NOT (a > 1)")
	case n.op > opNot, n.op == opConstant && !n.constant.isNumber():
		p.fail(n.at, "expected a number or a name: only numbers have an order")
	}
	return n
}

func (n *node) isConstant(k kind) bool { return n.op == opConstant && n.constant.kind == k }

func (p *parser) apply(op operator, operands ...*node) *node {
	n := &node{op: op, operands: operands, at: operands[0].at, standard: p.standard}
	for _, o := range operands {
		n.height = max(n.height, o.height+1)
	}
	p.checkDepth(int(n.height))
	return n
}

func (p *parser) checkDepth(depth int) {
	if depth > MaxDepth {
		p.fail(p.start, "nested too deeply, at most %d levels are allowed", MaxDepth)
	}
}

func (p *parser) sees(symbol string) bool { return p.class == symbolToken && p.token == symbol }

func (p *parser) accept(symbol string) bool {
	if !p.sees(symbol) {
		return false
	}
	p.next()
	return true
}

func (p *parser) expect(symbol string) {
	if !p.accept(symbol) {
		p.expected(strconv.Quote(symbol))
	}
}

func (p *parser) expected(what string) {
	found := "the end"
	if p.class != endToken {
		found = strconv.Quote(shorten(p.text[p.start:p.end]))
	}
	p.fail(p.start, "expected %s, found %s", what, found)
}
