package sql

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
	"github.com/millrace/millrace/operators/columnar"
)

// The limits of the verbs top and aggregate. Beyond them, over does the work.
const (
	maxRows = 10_000
	maxLag  = 1000
)

var defaultFrame = syntax.Frame{Unit: "range", Start: syntax.Bound{Sign: -1}}

// An over adds the results of window functions to its input.
type over struct {
	header
	input  node
	calls  definitions
	above  []*expr // the terms that its rows are then filtered by
	wanted columns // of its input
}

func (b *binder) over(input node, calls definitions) node {
	if calls == nil {
		return input
	}
	return &over{header: b.above(input, calls[0].value.Span, calls.columns()), input: input, calls: calls}
}

func (o *over) push(terms []*expr) node {
	o.input = o.input.push(onlyNoRows(terms))
	o.above = terms
	return filtered(o, terms)
}

func (o *over) require(wanted columns) {
	o.calls = o.calls.only(wanted)
	o.wanted = wanted.and(o.calls.needs(wanted))
	o.input.require(o.wanted)
}

func (o *over) emit(e *emitter) *rows {
	r := e.rowsOf(o.input)
	if o.calls == nil {
		return r
	}
	o.calls = e.withPieces(r, o.calls, o.wanted)
	if t := o.asTop(e); t != nil {
		return t.emit(e, r)
	}
	if !slices.ContainsFunc(o.calls, func(d definition) bool { return e.trailing(r, d.value) == nil }) {
		o.noteTrailing(e, r)
		return o.emitEach(e, r, "trailing", "aggregate", func(x *expr) (Mapping, *expr) { return e.trailingCall(r, x) })
	}
	if r.isStream() && !r.Bounded && !e.options.KeepRows {
		e.permitStoring(o.at, r, "this window", o.cheapForm(e, r)+r.arrivalHint())
	}
	r = e.narrow(&o.header, r, slices.Concat(r.namesOf(o.wanted), r.keyNames()), rowID)
	return o.emitEach(e, r, "over", "over", func(x *expr) (Mapping, *expr) {
		return slices.Concat(e.order(r, x.Over.OrderBy), e.frame(r, x.Over)), x
	})
}

// emitEach adds a part for each distinct window. plan returns a call's settings, and the call as the verb computes it.
func (o *over) emitEach(e *emitter, r *rows, role, verb string, plan func(*expr) (Mapping, *expr)) *rows {
	keys := newColumns(r)
	configs := map[string]Mapping{}
	calls := map[string]definitions{}
	for _, d := range o.calls {
		by := e.partition(r, d.value.Over, keys)
		settings, x := plan(d.value)
		config := slices.Concat(byEntry(by), settings)
		id := codeOf(config)
		configs[id] = config
		calls[id] = append(calls[id], definition{d.id, x})
	}
	r = e.set(&o.header, r, keys)
	order := slices.Sorted(maps.Keys(configs))
	slices.SortStableFunc(order, func(a, b string) int {
		return cmp.Compare(e.formerPlace(o.scope+role, configs[a]), e.formerPlace(o.scope+role, configs[b]))
	})
	for _, id := range order {
		added := newColumns(r)
		for _, d := range calls[id] {
			r.columns[d.id] = added.holdAs(d.value.Text+"_"+digest(id), must(e.env(r).Aggregate(d.value)))
		}
		h := o.header
		h.at = calls[id][0].value.Span
		config := append(slices.Clip(configs[id]), Entry{"compute", added.flush()})
		r = e.addPart(&h, r, role, Part{Verb: verb, Config: config, ID: partID(h.scope+role, configs[id]), Window: true})
	}
	return r
}

// formerPlace returns the number of a window among the parts of its role that have state, or else MaxInt. Each window
// stores the results of those before it, so a new window must come last.
func (e *emitter) formerPlace(role string, settings Mapping) int {
	id := partID(role, settings)
	for _, query := range []string{e.options.Name, e.options.Was} {
		for n := 1; e.options.Windows[partName(query, role, n)] != ""; n++ {
			if e.options.Windows[partName(query, role, n)] == id {
				return n
			}
		}
	}
	return math.MaxInt
}

// codeOf returns a setting as text.
func codeOf(v Value) string {
	switch v := v.(type) {
	case nil:
		return ""
	case string:
		return strconv.Quote(v)
	case List:
		return "[" + strings.Join(each(v, codeOf), ",") + "]"
	case Mapping:
		return "{" + strings.Join(each(v, func(e Entry) string { return e.Key + ":" + codeOf(e.Value) }), ",") + "}"
	}
	return strconv.Quote(v.(translate.Text).Code)
}

// order returns the setting order, or nothing.
func (e *emitter) order(r *rows, order []syntax.Order) Mapping {
	if order == nil {
		return nil
	}
	return Mapping{{"order", List(each(order, func(o syntax.Order) Value {
		v := must(e.env(r).Sortable(o.Expr))
		suffix := ""
		if o.Desc {
			suffix = " desc"
		}
		if o.NullsFirst && v.Type.Nullable {
			suffix += " nulls first"
		}
		return v.Wrap("", suffix)
	}))}}
}

// frame returns the setting frame, or nothing for the default.
func (e *emitter) frame(r *rows, o *syntax.Over) Mapping {
	if o.Frame == defaultFrame {
		return nil
	}
	return Mapping{{"frame", Mapping{{"unit", text(o.Frame.Unit)}, {"from", e.bound(r, o, o.Frame.Start)}, {"to", e.bound(r, o, o.Frame.End)}}}}
}

func (e *emitter) bound(r *rows, o *syntax.Over, b syntax.Bound) translate.Text {
	x := b.Offset
	var distance translate.Text
	switch {
	case b.Sign == 0:
		return text("0")
	case x == nil:
		return text("unbounded")
	case o.Frame.Unit != "range":
		distance = derived(strconv.FormatInt(e.rowCount(x), 10), x)
	case len(o.OrderBy) != 1:
		refuse(invalid(x.Span, "RANGE with a distance needs exactly one expression in ORDER BY").WithHint("write ROWS, or order by one value"))
	case slices.Contains([]columnar.Kind{columnar.Timestamp, columnar.Date}, e.value(r, o.OrderBy[0].Expr).Type.Kind):
		distance = e.period(x)
	case x.Kind == syntax.Number && x.Text[0] != '-':
		distance = derived(x.Text, x)
	case isConstant(x) && e.value(r, x).Type.Kind == columnar.Int64:
		distance = derived(strconv.FormatInt(e.rowCount(x), 10), x)
	default:
		unsupported(x.Span, "this distance of RANGE", "write a number that is not negative")
	}
	if b.Sign < 0 {
		return distance.Wrap("-", "")
	}
	return distance
}

func (e *emitter) rowCount(x *expr) int64 {
	n, isNull, err := e.constants.Integer(constant(x, "a frame"))
	if must(n, err) < 0 || isNull {
		refuse(invalid(x.Span, "the bound of a frame must be neither negative nor null").WithHint("choose the direction with PRECEDING or FOLLOWING"))
	}
	return n
}
