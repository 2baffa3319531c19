package where

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/file"
	"github.com/expr-lang/expr/vm"
)

var errInexact = errors.New("a computed number is too large to be exact, or is a division by zero")

func (c *compiler) builtin(n *ast.BuiltinNode) term {
	switch n.Name {
	case "any", "all", "none", "one", "count", "filter", "map", "sum", "find", "findLast":
		return c.loop(n)
	case "findIndex", "findLastIndex", "groupBy", "sortBy", "reduce", "timezone":
		return c.refuse(n, "the function %s is not supported", n.Name)
	}
	args := c.terms(n.Arguments...)
	switch {
	case n.Name == "now" && len(args) == 0:
		return term{kind: instant, eval: func() value { return value{kind: instant, n: time.Now().UnixMicro()} }}
	case n.Name == "date" && len(args) == 1:
		return c.date(args[0])
	case n.Name == "fromJSON" && len(args) == 1:
		return c.fromJSON(n, args[0])
	case n.Name == "duration" && len(args) == 1 && args[0].constant:
		if d, err := ParseDuration(string(args[0].eval().b)); err == nil {
			return constant(value{kind: duration, n: int64(d)})
		}
	}
	for i := range args {
		switch n.Name {
		case "string", "lower", "upper", "trim", "trimPrefix", "trimSuffix", "split", "replace", "indexOf", "hasPrefix", "hasSuffix":
			args[i] = c.wholeText(args[i])
		case "abs", "ceil", "floor", "round", "min", "max":
			args[i] = c.as(number, args[i])
		}
	}
	return c.call(n, n.Name, n.Name+argumentList(0, len(args)), args...)
}

// date reads a time as the time flags do. The library's function would take a time without a zone as UTC.
func (c *compiler) date(t term) term {
	if t.constant {
		err := CheckTimeZone()
		if v := c.convert(t.eval(), instant); v.kind == instant && err == nil { // also before 2000, as for a birthday
			return constant(v)
		}
		return c.adapt(t.node, t, term{kind: instant})
	}
	return c.require(instant, place("date", t.node), t)
}

// fromJSON reads JSON inside a text. The library's function would round large numbers.
func (c *compiler) fromJSON(n ast.Node, t term) term {
	invalid := fmt.Errorf("%s: %w", place("fromJSON", n), errBadJSON)
	return term{eval: func() value {
		v := t.eval()
		if v.kind != text {
			return v
		}
		if !json.Valid(v.b) {
			return c.fail(problem{reason: mismatched, err: invalid})
		}
		return c.jsonValue(bytes.TrimSpace(v.b))
	}}
}

// method compiles a call such as stored.Hour().
func (c *compiler) method(n *ast.CallNode) term {
	if member, ok := n.Callee.(*ast.MemberNode); ok {
		if name, ok := member.Property.(*ast.StringNode); ok && slices.Contains(strings.Split(methods, ", "), name.Value) {
			args := append(c.terms(member.Node), c.terms(n.Arguments...)...)
			return c.call(n, name.Value, "a[0]."+name.Value+argumentList(1, len(args)), args...)
		}
		return c.refuse(n.Callee, `unknown method: search text with A contains "B"; times and durations have %s`, methods)
	}
	return c.refuse(n.Callee, "unknown function %s; to test for a field, write FIELD != nil", n.Callee)
}

const methods = "Year, Month, Day, Weekday, Hour, Minute, Second, Unix, UnixMilli, Format, Before, After, Add, Sub, Hours, Minutes, Seconds, Milliseconds"

func (c *compiler) slice(n *ast.SliceNode) term {
	args := []term{c.term(n.Node), constant(intValue(0)), constant(intValue(math.MaxInt32))}
	for i, bound := range []ast.Node{n.From, n.To} {
		if bound != nil {
			args[i+1] = c.term(bound)
		}
	}
	return c.call(n, "the slice", "a[0][a[1]:a[2]]", args...)
}

func argumentList(from, to int) string {
	var names []string
	for i := from; i < to; i++ {
		names = append(names, fmt.Sprintf("a[%d]", i))
	}
	return "(" + strings.Join(names, ", ") + ")"
}

// call lets the library compute code, in which the list a holds the values of args.
func (c *compiler) call(n ast.Node, name, code string, args ...term) term {
	values := make([]any, len(args))
	env := map[string]any{"a": values}
	program, err := expr.Compile(code, expr.Env(env))
	if err != nil {
		return c.refuse(n, "%s: %s", name, withoutPlace(err))
	}
	var machine vm.VM
	op, result := place(name, n), missing
	if t := program.Node().Type(); t != nil && strings.HasPrefix(code, name+"(") && t.Kind() == reflect.String {
		result = text
	} else if name == "len" || name == "count" {
		result = number
	}
	return c.fold(n, args, term{kind: result, eval: func() value {
		for i, arg := range args {
			v := arg.eval()
			if !v.known() {
				return v
			}
			var ok bool
			if values[i], ok = c.toGo(v); !ok {
				return value{kind: failed}
			}
		}
		if !c.spend(growth(name, values)) {
			return value{kind: failed}
		}
		out, err := machine.Run(program, env)
		if err != nil {
			return c.fail(problem{reason: mismatched, err: errors.New(op + ": " + withoutPlace(err))})
		}
		return c.fromGo(out)
	}})
}

// growth returns the bytes that a function adds to its arguments, for those that the library does not limit.
func growth(name string, args []any) int {
	if len(args) < 2 {
		return 0
	}
	s, _ := args[0].(string)
	part, _ := args[1].(string)
	var count, each int
	items, _ := args[0].([]any)
	switch {
	case name == "join":
		count, each = len(items), len(part)
	case name == "replace" && len(args) > 2:
		with, _ := args[2].(string)
		count, each = strings.Count(s, part), len(with)
	case name == "repeat":
		count, _ = args[1].(int)
		each = len(s)
	case name == "split" || name == "splitAfter":
		count, each = strings.Count(s, part), itemSteps
	}
	return int(max(0, min(float64(count)*float64(each), maxSteps)))
}

// withoutPlace returns the text of an error in generated code.
func withoutPlace(err error) string {
	if placed, ok := errors.AsType[*file.Error](err); ok {
		return placed.Message
	}
	return err.Error()
}

// toGo converts a value for the library. A number that would be rounded becomes a json.Number, which arithmetic refuses.
func (e *Expr) toGo(v value) (_ any, ok bool) {
	if v.kind == failed || !e.spend(len(v.b)) {
		return nil, false
	}
	ok = true
	switch v.kind {
	case boolean:
		return v.is(true), true
	case number:
		if !v.inexact && int64(int(v.n)) == v.n {
			return int(v.n), true
		}
		if math.Abs(v.float()) >= maxExact {
			return json.Number(e.spell(v).b), true
		}
		return v.float(), true
	case text:
		return string(v.b), true
	case instant:
		return time.UnixMicro(v.n), true
	case duration:
		return time.Duration(v.n), true
	case list:
		items := []any{}
		e.elements(v, func(item value) bool {
			items = append(items, nil)
			items[len(items)-1], ok = e.toGo(item)
			return ok
		})
		return items, ok
	case object:
		fields := make(map[string]any)
		e.members(v.b, func(name, raw []byte) {
			if ok {
				fields[string(name)], ok = e.toGo(e.jsonValue(raw))
			}
		})
		return fields, ok
	default:
		return nil, true
	}
}

// fromGo converts a result of the library.
func (e *Expr) fromGo(result any) value {
	switch v := result.(type) {
	case bool:
		return boolValue(v)
	case int:
		return intValue(int64(v))
	case float64:
		if math.IsNaN(v) || math.Abs(v) >= maxExact {
			return e.fail(problem{reason: mismatched, err: errInexact})
		}
		return floatValue(v)
	case string:
		return textValue([]byte(v))
	case time.Time:
		return value{kind: instant, n: v.UnixMicro()}
	case time.Duration:
		return value{kind: duration, n: int64(v)}
	}
	raw, err := json.Marshal(result)
	if err != nil {
		return e.fail(problem{reason: mismatched, err: err})
	}
	return e.jsonValue(raw)
}
