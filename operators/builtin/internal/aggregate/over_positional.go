package aggregate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// The functions that only over has.
var (
	rowNumberFunction   = &aggfunc.Function{Name: "row_number"}
	rankFunction        = &aggfunc.Function{Name: "rank"}
	denseRankFunction   = &aggfunc.Function{Name: "dense_rank"}
	percentRankFunction = &aggfunc.Function{Name: "percent_rank"}
	cumeDistFunction    = &aggfunc.Function{Name: "cume_dist"}
	ntileFunction       = &aggfunc.Function{Name: "ntile"}
	firstValueFunction  = &aggfunc.Function{Name: "first_value"}
	lastValueFunction   = &aggfunc.Function{Name: "last_value"}
	nthValueFunction    = &aggfunc.Function{Name: "nth_value"}
)

var integerType = columnar.Type{Kind: columnar.Int64}

var errNotPositive = errors.New("n must be at least 1")

// positional describes a function that depends on the positions of rows, and accumulates nothing.
type positional struct {
	params   []string
	optional int           // the number of trailing params that are optional
	selects  bool          // the result is the x of some row
	result   columnar.Kind // the kind of the result, unless selects is set
}

var positionals = map[*aggfunc.Function]positional{
	rowNumberFunction:   {result: columnar.Int64},
	rankFunction:        {result: columnar.Int64},
	denseRankFunction:   {result: columnar.Int64},
	percentRankFunction: {result: columnar.Float64},
	cumeDistFunction:    {result: columnar.Float64},
	ntileFunction:       {params: []string{"n"}, result: columnar.Int64},
	firstValueFunction:  {params: []string{"x"}, selects: true},
	lastValueFunction:   {params: []string{"x"}, selects: true},
	nthValueFunction:    {params: []string{"x", "n"}, selects: true},
	previousFunction:    {params: []string{"x", "n", "default"}, optional: 2, selects: true},
	nextFunction:        {params: []string{"x", "n", "default"}, optional: 2, selects: true},
}

func isPositional(f *aggfunc.Function) bool {
	_, is := positionals[f]
	return is
}

// positionalArgs holds the programs of a positional call; -1 for none.
type positionalArgs struct {
	x, n, otherwise int
	counts          int // the program that is not null for the rows that match `where`
	reach           int // of previous() and next(): how many rows away the selected row is, or anyDistance
}

// addPositional plans a call of a positional function.
func (c *computation) addPositional(f *aggfunc.Function, e spec.Entry, parsed *expr.Call, schema *columnar.Schema) error {
	if err := c.checkPositional(f, e.Value, parsed, schema); err != nil {
		return err
	}
	args, err := c.positionalArgs(f, e.Value, parsed, schema)
	if err != nil {
		return err
	}
	result := columnar.Type{Kind: positionals[f].result, Nullable: args.n >= 0 && (parsed.Tried || c.programs[args.n].Type().Nullable)}
	if args.x >= 0 {
		result = c.programs[args.x].Type()
		result.Nullable = true
	}
	if args.otherwise >= 0 && !c.programs[args.otherwise].Type().SameValues(result) {
		return defaultError(e.Value, parsed)
	}
	plan := &aggfunc.Plan{Result: result, New: func(aggfunc.Location) aggfunc.Accumulator { return nullAccumulator{} }}
	c.calls = append(c.calls, call{function: f, pos: e.Value.At(parsed.From), plan: plan, arg: -1, by: -1, position: args, tried: parsed.Tried})
	c.columns = append(c.columns, columnar.Column{Name: e.Key, Type: result})
	c.descriptions = append(c.descriptions, canonicalCall(parsed, e.Value, schema))
	c.mayFail = c.mayFail || args.n >= 0 && !isNeighbor(f)
	c.triedArguments = nil // the result comes from one row, so failures in other rows are not counted
	return nil
}

func defaultError(v spec.Value, parsed *expr.Call) error {
	return spec.Errorf(v.At(parsed.Args[2].From), "type-mismatch", "the default of %s must have the type of its first argument", parsed.Name)
}

// checkPositional checks a positional call, and reports an error at the position of the faulty part.
func (c *computation) checkPositional(f *aggfunc.Function, v spec.Value, parsed *expr.Call, schema *columnar.Schema) error {
	form := positionals[f]
	switch n := len(parsed.Args); {
	case !c.forOver:
		return spec.Errorf(v.At(parsed.From), "unknown-function", "%s is no aggregate function; use it in the operator over", f.Name)
	case n > len(form.params) || n < len(form.params)-form.optional:
		return spec.Errorf(v.At(parsed.OpenAt), "arguments", "wrong number of arguments; write %s(%s)", f.Name, strings.Join(form.params, ", "))
	case parsed.Where.Text != "" && !form.selects:
		return spec.Errorf(v.At(parsed.Where.From), "arguments", "%s takes no condition; filter the rows first", f.Name)
	case parsed.Where.Text != "":
		if _, err := verb.Compile(v, parsed.Where.Text, parsed.Where.From, schema, columnar.Bool); err != nil {
			return err
		}
	}
	for i, a := range parsed.Args {
		options := verb.ObjectOptions(v)
		if form.params[i] == "n" {
			options.Objects, options.Want = false, columnar.Int64
			if n, err := strconv.Atoi(a.Text); err == nil && n < 1 && !isNeighbor(f) {
				return spec.Errorf(v.At(a.From), "range", "%s needs a number from 1 on here", f.Name)
			}
		}
		// A default such as nil or [] has a type only beside x.
		_, err := expr.Compile(a.Text, schema, options)
		if e, ok := errors.AsType[*expr.Error](err); ok && (form.params[i] != "default" || strings.HasPrefix(e.Rule, "unknown-")) {
			return verb.WithPosition(v, a.From, err)
		}
	}
	return nil
}

// positionalArgs compiles the arguments of a checked call.
func (c *computation) positionalArgs(f *aggfunc.Function, v spec.Value, parsed *expr.Call, schema *columnar.Schema) (positionalArgs, error) {
	given := map[string]string{}
	for i, a := range parsed.Args {
		given[positionals[f].params[i]] = a.Text
	}
	texts := maps.Clone(given)
	if given["default"] != "" { // a choice converts both to their common type
		choice := fmt.Sprintf(" ? (%s) : (%s)", given["x"], given["default"])
		texts["x"], texts["default"] = "true"+choice, "false"+choice
		if _, err := expr.Compile(texts["x"], schema, verb.ObjectOptions(v)); err != nil {
			return positionalArgs{}, defaultError(v, parsed)
		}
	}
	if where := parsed.Where.Text; where != "" {
		texts["x"], texts["where"] = fmt.Sprintf("(%s) ? (%s) : nil", where, texts["x"]), fmt.Sprintf("(%s) ? true : nil", where)
	}
	programs := [...]int{-1, -1, -1, -1}
	for i, param := range [...]string{"x", "n", "default", "where"} {
		if texts[param] == "" {
			continue
		}
		p, err := expr.Compile(texts[param], schema, verb.ObjectOptions(v))
		if err != nil {
			return positionalArgs{}, verb.WithPosition(v, 0, err)
		}
		if p, err = c.nullOnFailure(p, parsed, v, schema); err != nil {
			return positionalArgs{}, err
		}
		programs[i] = c.program(p, shown(given[param], parsed))
	}
	args := positionalArgs{programs[0], programs[1], programs[2], programs[3], anyDistance}
	if n, err := strconv.ParseInt(cmp.Or(given["n"], "1"), 10, 32); err == nil && args.counts < 0 {
		args.reach = int(max(n, -n))
	}
	return args, nil
}

// appendPositional appends the result of a positional call for each sorted row.
func (s *sortedRows) appendPositional(k *call, out *columnar.Buffer, memory *overMemory, fail func(row int32, cause error)) error {
	size := 0
	s.listCounted(k.position.counts)
	for _, partition := range s.partitions {
		for row := partition.from; row < partition.to; row++ {
			n, null := int64(1), false
			if k.position.n >= 0 {
				given, of := s.values[k.position.n], row
				if k.function == ntileFunction {
					of = partition.from
				}
				n, null = clampDistance(given.I64[of]), given.IsNull(int(of))
			}
			switch {
			case null:
				out.AppendNull()
			case n < 1 && !isNeighbor(k.function):
				out.AppendNull()
				if !k.tried {
					fail(row, errNotPositive)
				}
			case k.position.x >= 0:
				s.appendSelected(k, partition, row, n, out)
			default:
				s.appendRank(k.function, partition, row, n, out)
			}
			if err := memory.addGrowth(&size, out); err != nil {
				return err
			}
		}
	}
	return nil
}

// listCounted sets s.counted and s.countedBefore for the program of a condition, or for all rows if that is -1.
func (s *sortedRows) listCounted(condition int) {
	s.counted, s.countedBefore = slices.Grow(s.counted[:0], len(s.order)), append(slices.Grow(s.countedBefore[:0], len(s.order)+1), 0)
	for row := range s.order {
		if condition < 0 || !s.values[condition].IsNull(row) {
			s.counted = append(s.counted, int32(row))
		}
		s.countedBefore = append(s.countedBefore, int32(len(s.counted)))
	}
}

// appendSelected appends the argument x of the row that a call selects. That is the n-th matching row of the frame, or
// of the rows before or after this row for previous() and next(). A negative n counts from the end.
func (s *sortedRows) appendSelected(k *call, partition rowSpan, row int32, n int64, out *columnar.Buffer) {
	if k.function == previousFunction || k.function == lastValueFunction {
		n = -n
	}
	within := s.frameOf(row)
	switch {
	case !isNeighbor(k.function):
	case n < 0:
		within = rowSpan{partition.from, row}
	case n > 0:
		within = rowSpan{row + 1, partition.to}
	default:
		within, n = rowSpan{row, row + 1}, 1
	}
	rows := s.counted[s.countedBefore[within.from]:s.countedBefore[within.to]]
	if n < 0 {
		n += int64(len(rows)) + 1
	}
	switch {
	case n >= 1 && n <= int64(len(rows)):
		out.AppendFrom(s.arrays[k.position.x], int(rows[n-1]))
	case k.position.otherwise >= 0:
		out.AppendFrom(s.arrays[k.position.otherwise], int(row))
	default:
		out.AppendNull()
	}
}

func (s *sortedRows) appendRank(f *aggfunc.Function, partition rowSpan, row int32, n int64, out *columnar.Buffer) {
	before, size := int64(row-partition.from), int64(partition.to-partition.from)
	peers := s.peerGroup[row]
	switch f {
	case rowNumberFunction:
		out.AppendInt64(before + 1)
	case rankFunction:
		out.AppendInt64(int64(s.peerStarts[peers]-partition.from) + 1)
	case denseRankFunction:
		out.AppendInt64(int64(peers-s.peerGroup[partition.from]) + 1)
	case percentRankFunction:
		out.AppendFloat64(float64(s.peerStarts[peers]-partition.from) / float64(max(size-1, 1)))
	case cumeDistFunction:
		out.AppendFloat64(float64(s.peerStarts[peers+1]-partition.from) / float64(size))
	case ntileFunction:
		each, larger := size/n, size%n // the first tiles have one row more
		if before < larger*(each+1) {
			out.AppendInt64(before/(each+1) + 1)
		} else {
			out.AppendInt64((before-larger)/each + 1)
		}
	}
}
