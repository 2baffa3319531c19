package where

import (
	"bytes"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"github.com/expr-lang/expr/ast"
)

func (c *compiler) unary(n *ast.UnaryNode) term {
	if n.Operator == "not" || n.Operator == "!" {
		c.recordNotIn(n.Node)
		return negated(c.condition(n.Node))
	}
	if digits, ok := n.Node.(*ast.FloatNode); ok && n.Operator == "-" {
		return c.fraction(digits, "-")
	}
	return c.call(n, n.Operator, n.Operator+"a[0]", c.as(number, c.term(n.Node)))
}

func negated(t term) term {
	return term{kind: boolean, eval: func() value { return negate(t.eval()) }}
}

func (c *compiler) binary(n *ast.BinaryNode) term {
	switch n.Operator {
	case "&&", "and":
		return logic(false, c.condition(n.Left), c.condition(n.Right))
	case "||", "or":
		return logic(true, c.condition(n.Left), c.condition(n.Right))
	case "in":
		return c.in(n)
	}
	a, b := c.term(n.Left), c.term(n.Right)
	switch n.Operator {
	case "==":
		return c.equality(n, a, b)
	case "!=":
		return negated(c.equality(n, a, b))
	case "<", "<=", ">", ">=":
		return c.comparison(n, n.Operator, a, b)
	case "contains", "startsWith", "endsWith", "matches":
		return c.search(n, a, b)
	case "??":
		return term{eval: func() value {
			if v := a.eval(); v.kind != missing {
				return v
			}
			return b.eval()
		}}
	}
	return c.arithmetic(n, a, b)
}

// logic is "or" if decisive is true, and "and" otherwise.
func logic(decisive bool, a, b term) term {
	return term{kind: boolean, eval: func() value {
		v := a.eval()
		if v.is(decisive) {
			return v
		}
		return combine(decisive, v, b.eval())
	}}
}

// adapt prepares t for a comparison with other, and refuses one that can never hold.
func (c *compiler) adapt(n ast.Node, t, other term) term {
	if t.field == "body" && other.kind == text {
		return c.wholeText(t)
	}
	if t.constant && (t.kind == text || t.kind == number) {
		t = c.adaptConstant(t, other)
	}
	kindUnknown := t.kind == missing || other.kind == missing
	convertsLater := !t.constant && convertible(t.kind, other.kind) // a constant has had its chance above
	switch {
	case t.kind == other.kind, kindUnknown, convertsLater, convertible(other.kind, t.kind):
		return t
	case t.kind == list || other.kind == list:
		return c.refuse(n, `cannot compare %s with %s: look for an item with "ITEM" in LIST`, t.kind, other.kind)
	}
	return c.refuse(n, "cannot compare %s with %s", t.kind, other.kind)
}

// adaptConstant reads a constant as the time, topic or number that other is.
func (c *compiler) adaptConstant(t, other term) term {
	v := t.eval()
	written := string(v.b)
	if v.kind == number {
		written = strconv.FormatFloat(v.float(), 'f', -1, 64)
	}
	switch {
	case other.kind == instant && written != "0", v.kind == text && strings.HasSuffix(other.field, "Timestamp"):
		at, err := ParseTime(written, c.now)
		if err != nil {
			return c.refuse(t.node, "%q is not a valid time: %v", written, err)
		}
		v = value{kind: instant, n: at.UnixMicro()}
	case v.kind == text && (other.field == "topic" || other.field == "realTopic"):
		v = shownTopic(v.b)
	case strings.HasSuffix(other.field, "Host"):
		if _, err := netip.ParseAddr(written); err == nil {
			return c.refuse(t.node, "%s includes the port: use startsWith, or producer for the sender's address alone", other.field)
		}
	}
	adapted := constant(c.convert(v, other.kind))
	adapted.node = t.node
	return adapted
}

func (c *compiler) equality(n *ast.BinaryNode, a, b term) term {
	if a.isNil() {
		a, b = b, a
	}
	if b.isNil() {
		return term{kind: boolean, eval: func() value {
			v := a.eval()
			if v.kind == failed {
				return v
			}
			return boolValue(v.kind == missing)
		}}
	}
	a, b = c.adapt(n, a, b), c.adapt(n, b, a)
	op := place(n.Operator, n)
	return term{kind: boolean, eval: func() value { return c.equal(op, a.eval(), b.eval()) }}
}

func (c *compiler) comparison(n ast.Node, operator string, a, b term) term {
	if a.isNil() || b.isNil() {
		return c.refuse(n, "nil has no order: use == nil or != nil")
	}
	a, b = c.adapt(n, a, b), c.adapt(n, b, a)
	a, b = c.writtenDate(a), c.writtenDate(b)
	op := place(operator, n)
	holds := [3]bool{operator[0] == '<', len(operator) == 2, operator[0] == '>'}
	return term{kind: boolean, eval: func() value {
		x, y := a.eval(), b.eval()
		if x.kind == text && y.kind == text {
			if m, n := c.convert(x, number), c.convert(y, number); m.kind == n.kind { // "9" is less than "10"
				x, y = m, n
			}
		}
		v := c.order(op, x, y)
		if v.known() {
			return boolValue(holds[v.n+1])
		}
		return v
	}}
}

// writtenDate turns a constant that spells a date into a time. A date in a body then compares by time, whatever its form.
func (c *compiler) writtenDate(t term) term {
	if t.constant && t.kind == text {
		if _, err := strconv.ParseFloat(string(t.eval().b), 64); err != nil && c.convert(t.eval(), instant).kind == instant {
			return c.date(t)
		}
	}
	return t
}

func (c *compiler) in(n *ast.BinaryNode) term {
	a := c.term(n.Left)
	if bounds, ok := n.Right.(*ast.BinaryNode); ok && bounds.Operator == ".." {
		return logic(false, c.comparison(n, ">=", a, c.term(bounds.Left)), c.comparison(n, "<=", a, c.term(bounds.Right)))
	}
	if written, ok := n.Right.(*ast.ArrayNode); ok && len(written.Nodes) > 0 {
		return c.oneOf(n, a, c.terms(written.Nodes...))
	}
	b, op := c.term(n.Right), place("in", n)
	switch {
	case b.kind != missing && b.kind < list:
		return c.refuse(n, "in needs a list or an object, not %s: search text with contains", b.kind)
	case b.field == "properties" && a.constant && a.kind == text:
		name := string(a.eval().b)
		return term{kind: boolean, eval: func() value { return boolValue(c.property(name).known()) }}
	}
	return term{kind: boolean, eval: func() value {
		item := a.eval()
		if b.field == "body" {
			return c.has(op, c.bodyWith(item), item)
		}
		return c.has(op, b.eval(), item)
	}}
}

// oneOf compares a with each choice, and evaluates it only once.
func (c *compiler) oneOf(n *ast.BinaryNode, a term, choices []term) term {
	var v value
	held := a
	if !a.constant {
		held.eval = func() value { return v }
	}
	for i := range choices {
		choices[i] = c.equality(n, held, choices[i])
	}
	return term{kind: boolean, eval: func() value {
		v = a.eval()
		found := boolValue(false)
		for i := 0; i < len(choices) && !found.is(true); i++ {
			found = combine(true, found, choices[i].eval())
		}
		return found
	}}
}

// has reports whether a list has an item, or an object a field.
func (e *Expr) has(op string, in, item value) value {
	switch {
	case !in.known() || !item.known():
		return unknown(in, item)
	case in.kind == object && e.spell(item).kind == text:
		return boolValue(e.lookUp(in.b, e.spell(item).b) != nil)
	case in.kind != list:
		return e.mismatch(op, item.kind, in.kind)
	}
	found := boolValue(false)
	e.elements(in, func(v value) bool {
		if v.kind != missing {
			found = combine(true, found, e.equal(op, item, v))
		}
		return !found.is(true)
	})
	return found
}

// wholeText replaces the field body with the field text.
func (c *compiler) wholeText(t term) term {
	if t.field == "body" {
		return term{kind: text, eval: c.bodyText, node: t.node}
	}
	return t
}

func (c *compiler) search(n *ast.BinaryNode, a, b term) term {
	a, op := c.wholeText(a), place(n.Operator, n)
	takesList := n.Operator == "contains"
	mayBeText := a.kind == missing || a.kind == text || a.kind == number
	searchesList := takesList && a.kind == list
	if !mayBeText && !searchesList {
		return c.refuse(n, `%s needs text, not %s; for a list, write any(LIST, # %[1]s "TEXT")`, n.Operator, a.kind)
	}
	if b.constant && b.kind == text && len(b.eval().b) == 0 {
		return c.refuse(b.node, `an empty text would match everything: give a text, or compare with == ""`)
	}
	test := map[string]func(s, part []byte) bool{"contains": bytes.Contains, "startsWith": bytes.HasPrefix, "endsWith": bytes.HasSuffix}[n.Operator]
	if test == nil {
		if !b.constant || b.kind != text {
			return c.refuse(b.node, "matches needs a regular expression in quotes")
		}
		pattern, err := regexp.Compile(string(b.eval().b))
		if err != nil {
			return c.refuse(b.node, "%v", err)
		}
		test = func(s, _ []byte) bool { return pattern.Match(s) }
	}
	return term{kind: boolean, eval: func() value {
		s, part := c.spell(a.eval()), c.spell(b.eval())
		switch {
		case !s.known() || !part.known():
			return unknown(s, part)
		case s.kind == list && takesList:
			return c.has(op, s, part)
		case s.kind != text || part.kind != text:
			return c.mismatch(op, s.kind, part.kind)
		}
		return boolValue(test(s.b, part.b))
	}}
}

func (c *compiler) arithmetic(n *ast.BinaryNode, a, b term) term {
	isQuoted := func(t term) bool { return t.kind == text && t.constant }
	joinsText := n.Operator == "+" && (isQuoted(a) || isQuoted(b))
	if !joinsText {
		a, b = c.as(number, a), c.as(number, b)
	}
	t := c.call(n, n.Operator, "a[0] "+n.Operator+" a[1]", a, b)
	switch {
	case t.constant:
	case n.Operator == "-" && a.kind == instant && b.kind == instant:
		t.kind = duration
	case n.Operator != ".." && a.kind == number && b.kind == number:
		t.kind = number
	case a.kind == instant && b.kind == number:
		return c.refuse(n, `a time needs a duration here, such as duration("5m")`)
	}
	return t
}

// as converts the values of t that spell a value of kind k.
func (c *compiler) as(k kind, t term) term {
	if t.kind != missing && !convertible(t.kind, k) {
		return t
	}
	return c.fold(t.node, []term{t}, term{node: t.node, eval: func() value { return c.convert(t.eval(), k) }})
}
