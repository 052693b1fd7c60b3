package expr

import (
	"cmp"
	"slices"
	"time"

	"github.com/expr-lang/expr/ast"

	"github.com/millrace/millrace/operators/columnar"
)

// longestReach is how far from the present FirstKept searches: about a thousand years.
const longestReach = 1 << 55

// risingValue is a bound's Value as a function of the one timestamp that it reads.
type risingValue struct {
	column  string
	value   *Program // with now() in place of the column
	setback time.Duration
}

// rising returns the value of a bound as a risingValue, or nil if it is none.
func (s *solver) rising(value ast.Node, compiled *Program) *risingValue {
	columns := compiled.Columns()
	if len(columns) != 1 {
		return nil
	}
	r := &risingValue{column: columns[0]}
	if at := s.schema.Index(r.column); at < 0 || s.schema.Columns[at].Type.Kind != columnar.Timestamp {
		return nil
	}
	trial := solver{text: s.text, schema: s.schema, opts: s.opts}
	value = withNowFor(r.column, value)
	if findNow(value) == nil {
		return nil
	}
	r.setback, r.value = trial.setback(value), trial.compile(value)
	if trial.err != nil {
		return nil
	}
	return r
}

// withNowFor returns a copy of some sums and calls, in which now() stands for a column.
func withNowFor(column string, n ast.Node) ast.Node {
	each := func(args []ast.Node) []ast.Node {
		args = slices.Clone(args)
		for i, arg := range args {
			args[i] = withNowFor(column, arg)
		}
		return args
	}
	switch n := n.(type) {
	case *ast.IdentifierNode:
		if n.Value == column {
			return &ast.BuiltinNode{Name: "now"}
		}
	case *ast.BinaryNode:
		return binaryNode(withNowFor(column, n.Left), n.Operator, withNowFor(column, n.Right))
	case *ast.VariableDeclaratorNode:
		return &ast.VariableDeclaratorNode{Name: n.Name, Value: withNowFor(column, n.Value), Expr: n.Expr}
	case *ast.BuiltinNode:
		call := *n
		call.Arguments = each(n.Arguments)
		return &call
	case *ast.CallNode:
		call := *n
		call.Arguments = each(n.Arguments)
		return &call
	}
	return n
}

// FirstKept returns a column, and a time below which the comparison is false for good when now() has the given
// time. Both times are in microseconds. The column is "" unless rows leave by the age of one timestamp.
func (b ClockBound) FirstKept(now int64) (column string, first int64) {
	if b.Enters || b.rising == nil {
		return "", 0
	}
	clock, value := b.Clock.New(), b.rising.value.New()
	present, err := clock.At(now)
	earlier, earlierErr := clock.At(now - b.Setback.Microseconds())
	passed := func(t int64) bool {
		v, err := value.At(t)
		return err == nil && v < min(present, earlier)+b.Shift
	}
	low, high := now-longestReach, now+longestReach
	if cmp.Or(err, earlierErr) != nil || !passed(low) {
		return "", 0
	}
	for high-low > 1 {
		if middle := low + (high-low)/2; passed(middle) {
			low = middle
		} else {
			high = middle
		}
	}
	return b.rising.column, high - b.rising.setback.Microseconds()
}
