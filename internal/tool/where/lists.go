package where

import (
	"errors"

	"github.com/expr-lang/expr/ast"
)

// The limits for one message. A step is about the work of reading one byte.
const (
	maxSteps   = 1 << 28
	itemSteps  = 1 << 8
	maxScratch = 64 << 20
)

var errCostly = errors.New("the expression needs too much time or memory for this message")

// spend accounts for one item of the given size. It fails once the message has used up its steps.
func (e *Expr) spend(size int) bool {
	if e.steps = min(e.steps+itemSteps+size, maxSteps); e.steps == maxSteps || len(e.scratch) > maxScratch {
		e.fail(problem{reason: mismatched, err: errCostly})
		return false
	}
	return true
}

// loop is a compiled function with a predicate, such as any(body.items, .price > 5).
type loop struct {
	*Expr
	op        string
	over      term
	predicate term
	current   value // #
	index     int64 // #index
}

func (c *compiler) loop(n *ast.BuiltinNode) term {
	l := &loop{Expr: c.Expr, op: place(n.Name, n), over: c.term(n.Arguments[0])}
	if l.over.kind != missing && l.over.kind != list {
		return c.refuse(n, "%s needs a list, not %s", n.Name, l.over.kind)
	}
	l.predicate = term{eval: func() value { return l.current }}
	defer c.bind("#", l.predicate)()
	defer c.bind("#index", term{kind: number, eval: func() value { return intValue(l.index) }})()
	switch {
	case len(n.Arguments) == 1:
	case n.Name == "map" || n.Name == "sum":
		l.predicate = c.term(n.Arguments[1])
	default:
		l.predicate = c.condition(n.Arguments[1])
	}
	switch n.Name {
	case "any", "all":
		return l.quantify(n.Name == "any")
	case "none":
		return negated(l.quantify(true))
	case "map":
		return l.collect(false)
	case "sum":
		l.predicate = c.as(number, l.predicate)
		return c.call(n, n.Name, "sum(a[0])", l.collect(false))
	case "filter":
		return l.collect(true)
	}
	code := map[string]string{"count": "len(a[0])", "one": "len(a[0]) == 1", "find": "first(a[0])", "findLast": "last(a[0])"}
	return c.call(n, n.Name, code[n.Name], l.collect(true))
}

// run yields the predicate's result for each item. It returns the list, or an unknown value if there is none.
func (l *loop) run(yield func(value) bool) value {
	v := l.over.eval()
	if !v.known() {
		return v
	}
	if v.kind != list {
		return l.mismatch(l.op, v.kind, missing)
	}
	l.index = -1
	l.elements(v, func(item value) bool {
		l.current, l.index = item, l.index+1
		if !l.spend(len(item.b)) {
			v = value{kind: failed}
			return false
		}
		return yield(l.predicate.eval())
	})
	return v
}

// quantify is "any" if decisive is true, and "all" otherwise.
func (l *loop) quantify(decisive bool) term {
	return term{kind: boolean, eval: func() value {
		result := boolValue(!decisive)
		if v := l.run(func(v value) bool {
			result = combine(decisive, result, v)
			return !result.is(decisive)
		}); !v.known() {
			return v
		}
		return result
	}}
}

// collect lists the items for which the predicate holds if filter is set, and its results otherwise.
func (l *loop) collect(filter bool) term {
	return term{kind: list, eval: func() value {
		var items []value
		result := value{kind: list, items: &items}
		if v := l.run(func(v value) bool {
			switch {
			case v.kind == failed:
				result = v
			case !filter:
				items = append(items, v)
			case v.is(true):
				items = append(items, l.current)
			}
			return result.known()
		}); !v.known() {
			return v
		}
		return result
	}}
}
