package expr

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/expr-lang/expr/ast"

	"github.com/millrace/millrace/operators/columnar"
)

// maxShift is the largest constant that goes into ClockBound.Shift, so that MaxDepth of them cannot overflow.
const maxShift = 1 << 56

// zoneSetback is more than a zone moves its clock when summer time begins or ends.
const zoneSetback = 3 * time.Hour

// wallTime is the code with which SQL reads the timestamp $1 on the zone's clock, in microseconds since 1970.
const wallTime = `int(date($1)) * 86400000000 + ((hour($1) * 3600 + minute($1) * 60 + second($1)) * 1000000 + (int($1) - unix($1, "s") * 1000000))`

// risingFunctions rise with their first argument. The value is how long the result can stay below an earlier one: a
// month before 29, 30 and 31 March is each time 28 February, a local hour repeats when summer time ends, and a duration
// that is added to a date can end in a skipped hour.
var risingFunctions = map[string]time.Duration{
	"date": 0, "timestamp": 0, "truncate": 0, "unix": 0, "from_unix": 0, "int": 0, "year": 0,
	"add_months": 5 * 24 * time.Hour, "add_days": zoneSetback, "duration": zoneSetback,
}

// mirrored holds the comparisons that can bound a time, each with the one for swapped operands.
var mirrored = map[string]string{"<": ">", "<=": ">=", ">": "<", ">=": "<=", "==": "=="}

// ClockBound is a comparison with now(), solved for the clock. The clock has passed a row while the row's Value is
// below the cutoff, which is Clock + Shift.
type ClockBound struct {
	Value *Program // an int64 of the row
	Clock *Program // an int64 of now() alone; see Eval.At
	Shift int64
	// Enters is set if the comparison is true once the clock has passed the row. Otherwise it is true until then.
	Enters bool
	// Setback is 0 if the cutoff never falls. Otherwise it never falls below what it was that long ago.
	Setback time.Duration

	rising *risingValue // nil unless Value rises with one timestamp
}

// ReadsClock reports whether an expression calls now(). It is false for invalid syntax.
func ReadsClock(text string) bool {
	if _, err := tokens(text); err != nil {
		return false
	}
	tree, err := own.parse(text)
	return err == nil && isWalkable(tree.Node) && findNow(tree.Node) != nil
}

// CompileBounds compiles a condition for which ReadsClock holds. It returns the terms of `and` that read the clock as
// bounds, and all others as one program. The error is an *Error.
func CompileBounds(text string, schema *columnar.Schema, opts Options) (bounds []ClockBound, others *Program, _ error) {
	opts.Deterministic, opts.Want = false, columnar.Bool
	if _, err := compile(text, schema, opts); err != nil {
		return nil, nil, err
	}
	tree, _ := own.parse(text) // it has compiled
	s := solver{text: text, schema: schema, opts: opts}
	var rest ast.Node
	for _, term := range appendTerms(nil, tree.Node) {
		switch {
		case findNow(term) != nil:
			bounds = append(bounds, s.solve(term)...)
		case rest == nil:
			rest = term
		default:
			rest = binaryNode(rest, "and", term)
		}
		if s.err != nil {
			return nil, nil, s.err
		}
	}
	opts.part = cmp.Or[ast.Node](rest, &ast.BoolNode{Value: true})
	others, err := Compile(text, schema, opts)
	return bounds, others, err
}

// At returns the value of a ClockBound's Clock when now() is the given time, in microseconds.
func (e *Eval) At(now int64) (int64, error) {
	e.now, e.knowsNow = now, true
	v, fault := e.p.root.row(e, 0)
	if fault != nil {
		return 0, fault
	}
	if v.null {
		return 0, errors.New("it is null")
	}
	return v.i, nil
}

// solver solves comparisons for the clock. It keeps its first error.
type solver struct {
	text   string
	schema *columnar.Schema
	opts   Options
	err    *Error
}

// solve returns the bounds of a term: two for an equality, and otherwise one.
func (s *solver) solve(term ast.Node) []ClockBound {
	comparison, ok := term.(*ast.BinaryNode)
	if !ok || mirrored[comparison.Operator] == "" {
		return s.refuse(term, "now() can stand only in a comparison by <, <=, >, >= or == that is a term of and")
	}
	clock, sign, addends := s.isolate(binaryNode(comparison.Left, "-", comparison.Right))
	if len(addends) == 0 {
		return s.refuse(term, "now() can be compared only as a timestamp, date, duration or integer")
	}
	b := ClockBound{Setback: s.setback(clock), Clock: s.compile(callNode("int", clock))}
	var value ast.Node = &ast.IntegerNode{}
	for _, a := range addends {
		if findNow(a.node) != nil {
			return s.refuse(a.node, "a comparison can have now() only once")
		}
		number := callNode("int", a.node)
		if c, ok := s.compile(number).root.(*constant); ok && !c.v.null && -maxShift < c.v.i && c.v.i < maxShift {
			b.Shift += sign * a.sign * c.v.i
		} else if a.sign == sign {
			value = binaryNode(value, "-", number)
		} else if _, first := value.(*ast.IntegerNode); first {
			value = number
		} else {
			value = binaryNode(value, "+", number)
		}
	}
	b.Value = s.compile(value)
	if s.err != nil {
		return nil
	}
	if _, err := b.Clock.New().At(0); err != nil {
		return s.refuse(clock, fmt.Sprintf("the bound cannot be computed: %s", err))
	}
	b.rising = s.rising(value, b.Value)
	if sign < 0 {
		return b.compared(mirrored[comparison.Operator])
	}
	return b.compared(comparison.Operator)
}

// compared returns the bounds for: Clock + Shift, the operator, Value.
func (b ClockBound) compared(operator string) []ClockBound {
	if operator == "==" {
		return append(b.compared(">="), b.compared("<=")...)
	}
	b.Enters = operator[0] == '>'
	if operator == ">=" || operator == "<" { // an equal value has been passed
		b.Shift++
	}
	return []ClockBound{b}
}

// addend is a part of a sum, with the sign 1 or -1.
type addend struct {
	node ast.Node
	sign int64
}

// isolate takes a sum apart along the way to now(). As integers, all parts have one unit.
func (s *solver) isolate(n ast.Node) (clock ast.Node, sign int64, others []addend) {
	for sign = 1; len(others) < MaxDepth; {
		if args := syntaxChildren(n); calleeOf(n) == "int" && isCounted(s.kindOf(args[0])) {
			n = args[0]
			continue
		}
		sum, ok := n.(*ast.BinaryNode)
		if !ok || sum.Operator != "+" && sum.Operator != "-" || wallOperand(n) != nil {
			break
		}
		l, r, ok := s.inOneUnit(sum.Left, sum.Right)
		if !ok {
			break
		}
		inner, other := addend{l, sign}, addend{r, sign}
		if sum.Operator == "-" {
			other.sign = -sign
		}
		if findNow(l) == nil {
			inner, other = other, inner
		}
		n, sign = inner.node, inner.sign
		others = append(others, other)
	}
	return n, sign, others
}

// inOneUnit converts two operands as alignDates does, and reports whether they then add up as integers.
func (s *solver) inOneUnit(l, r ast.Node) (_, _ ast.Node, ok bool) {
	nodes, kinds := []ast.Node{l, r}, []kind{s.kindOf(l), s.kindOf(r)}
	for i, k := range kinds {
		switch other := kinds[1-i]; {
		case k == kDate && other == kTime:
			nodes[i] = callNode("timestamp", nodes[i])
		case k == kString && other == kDate:
			nodes[i] = callNode("date", nodes[i])
		case k == kDate && other == kDuration, !isCounted(k):
			return nil, nil, false
		}
	}
	return nodes[0], nodes[1], true
}

func isCounted(k kind) bool { return k == kTime || k == kDate || k == kDuration || k == kInt }

// setback returns the ClockBound.Setback of an expression, and refuses one that does not rise with now() alone.
func (s *solver) setback(n ast.Node) (total time.Duration) {
	for depth := 0; !isNow(n) && s.err == nil; depth++ {
		if instant := wallOperand(n); instant != nil {
			n, total = instant, total+zoneSetback
			continue
		}
		name, args := calleeOf(n), slices.Clone(syntaxChildren(n))
		// The greater of two rising values rises too. SQL takes the second instant of a repeated time in this way.
		if name == "max" && len(args) == 2 && findNow(args[0]) != nil && findNow(args[1]) != nil && own.find(name) == nil {
			return total + max(s.setback(args[0]), s.setback(args[1]))
		}
		setback, rises := risingFunctions[name]
		rises = rises && own.find(name) == nil && !(name == "date" && len(args) == 3)
		if sum, ok := n.(*ast.BinaryNode); ok {
			rises = sum.Operator == "+" || sum.Operator == "-"
			if sum.Operator == "+" && findNow(sum.Left) == nil {
				slices.Reverse(args)
			}
		}
		if !rises || depth >= MaxDepth || findNow(args[0]) == nil || !isCounted(s.kindOf(args[0])) {
			s.refuse(n, "now() can only be shifted by an amount of time, or rounded down")
			break
		}
		if slices.ContainsFunc(args[1:], func(arg ast.Node) bool { return findNow(arg) != nil || len(s.compile(arg).reads) > 0 }) {
			s.refuse(n, "the function around now() can take only constants; apply it to the row's time instead")
		}
		if s.kindOf(n) != kDate { // dates have no time of day that could begin again
			total += setback
		}
		n = args[0]
	}
	return total
}

// wallOperand returns the timestamp of which n is the wallTime, or nil. A let can name that timestamp.
func wallOperand(n ast.Node) ast.Node {
	if let, ok := n.(*ast.VariableDeclaratorNode); ok {
		if name, ok := wallOperand(let.Expr).(*ast.IdentifierNode); ok && name.Value == let.Name {
			return let.Value
		}
		return nil
	}
	date := ast.Find(n, func(n ast.Node) bool { return calleeOf(n) == "date" })
	if date == nil {
		return nil
	}
	instant := syntaxChildren(date)[0]
	wall, err := own.parse(strings.ReplaceAll(wallTime, "$1", instant.String()))
	if err != nil || wall.Node.String() != n.String() {
		return nil
	}
	return instant
}

// compile returns the program of a part. After an error that is nil's.
func (s *solver) compile(part ast.Node) *Program {
	opts := s.opts
	opts.Want, opts.part = columnar.Invalid, part
	p, err := compile(s.text, s.schema, opts)
	if err != nil {
		s.err = cmp.Or(s.err, err)
		return &Program{root: newConstant(typ{kNull, true}, 0, 0, nullValue)}
	}
	return p
}

func (s *solver) kindOf(part ast.Node) kind { return s.compile(part).root.info().t.kind }

// refuse records an error at the now() in n, and returns no bounds.
func (s *solver) refuse(n ast.Node, why string) []ClockBound {
	const hint = `bound a row's time, as in at > now() - duration("7d") or date(at) == date(now()); ` +
		`for a time that can be null, write (ends ?? timestamp("9999-01-01T00:00:00Z")) > now()`
	s.err = cmp.Or(s.err, errorAt(findNow(n), "clock-bound", hint, "%s", why))
	return nil
}

// appendTerms appends the operands of a tree of `and`.
func appendTerms(terms []ast.Node, n ast.Node) []ast.Node {
	if and, ok := n.(*ast.BinaryNode); ok && (and.Operator == "and" || and.Operator == "&&") {
		return appendTerms(appendTerms(terms, and.Left), and.Right)
	}
	return append(terms, n)
}

func findNow(n ast.Node) ast.Node { return ast.Find(n, isNow) }

func isNow(n ast.Node) bool { return calleeOf(n) == "now" }

// calleeOf returns the name of the function that a node calls, or "".
func calleeOf(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BuiltinNode:
		return n.Name
	case *ast.CallNode:
		if name, ok := n.Callee.(*ast.IdentifierNode); ok {
			return name.Value
		}
	}
	return ""
}

func callNode(name string, arg ast.Node) ast.Node {
	n := &ast.BuiltinNode{Name: name, Arguments: []ast.Node{arg}}
	n.SetLocation(arg.Location())
	return n
}

func binaryNode(l ast.Node, operator string, r ast.Node) ast.Node {
	n := &ast.BinaryNode{Operator: operator, Left: l, Right: r}
	n.SetLocation(r.Location())
	return n
}
