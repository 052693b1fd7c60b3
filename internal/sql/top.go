package sql

import (
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// A top is an over of which only the first ranks are read. The filter after it stays.
type top struct {
	*over
	rank  definition
	rows  int64
	limit *expr
}

// asTop returns nil unless the only call is a rank that a term limits.
func (o *over) asTop(e *emitter) *top {
	if len(o.calls) > 1 {
		return nil
	}
	return o.limited(e, o.calls[0])
}

// limited returns nil unless a call is a rank that a term limits.
func (o *over) limited(e *emitter, rank definition) *top {
	x := rank.value
	if x.Text != "row_number" && (x.Text != "rank" || x.Over.OrderBy == nil) {
		return nil
	}
	t := &top{over: o, rank: rank, rows: maxRows + 1}
	for _, term := range o.above {
		if !isComparison(term) {
			continue
		}
		comparison := term.Text
		ranked, limit := term.Args[0], term.Args[1]
		if isConstant(ranked) {
			comparison = mirrored[comparison]
			ranked, limit = limit, ranked
		}
		n, ok := e.wholeNumber(limit)
		if !ok || ranked.Kind != syntax.Column || ranked.ID != rank.id || !slices.Contains([]string{"<", "<=", "="}, comparison) {
			continue
		}
		if comparison == "<" && integer(limit) == limit {
			n--
		}
		if n < t.rows {
			t.rows, t.limit = max(n, 1), limit
		}
	}
	if t.limit == nil {
		return nil
	}
	return t
}

func (t *top) emit(e *emitter, r *rows) *rows {
	x := t.rank.value
	must(e.env(r).Aggregate(x)) // refuses arguments and FILTER
	r = e.narrow(&t.header, r, r.namesOf(t.wanted), "rank", "tie")
	keys := newColumns(r)
	by := e.partition(r, x.Over, keys)
	r = e.set(&t.header, r, keys)

	single := t.rows == 1 && x.Text == "row_number"
	windowed := r.window.decidedBy(by)
	order := x.Over.OrderBy
	byTime := len(order) == 1 && r.time != "" && r.nameOf(order[0].Expr) == r.time
	switch {
	case windowed || by == nil:
	case single && byTime && order[0].Desc:
		e.noteDatedKeys(r, x.Over.PartitionBy, true)
		return t.latest(e, r, by)
	case single && (byTime || order == nil && r.isTimed()) && e.expires():
		return t.first(e, r, by)
	case t.deduplicates(e, r):
		e.noteDeduplication(r, x)
	default:
		e.noteDatedKeys(r, x.Over.PartitionBy, false)
	}
	if order == nil {
		order = []syntax.Order{{Expr: number(t.at, 0)}}
	}
	config := slices.Concat(Mapping{{"rows", derived(strconv.FormatInt(t.rows, 10), t.limit)}}, byEntry(by), e.order(r, order))
	if x.Text == "rank" {
		config = append(config, Entry{"ties", text("true")})
	}
	if windowed {
		config = append(config, e.collecting(r.window))
	}
	out := e.add(&t.header, r, "top", "top", config)
	out.columns[t.rank.id] = column{name: "rank"}
	out.grows = false
	if windowed {
		w := r.window
		out.time, out.window = w.last, &window{start: w.start, end: w.end, last: w.last, length: w.length}
		return out
	}
	out.unique = append(slices.Clone(r.unique), r.keyNames())
	if single {
		out.unique = append(out.unique, by)
	}
	return out
}

// latest keeps each key's latest row. Unlike that of top, this table has the key that the query means.
func (t *top) latest(e *emitter, r *rows, by []string) *rows {
	config := append(Mapping{{"key", list(sortedSet(by))}, {"order", read(r.time)}}, e.option("expire")...)
	out := e.add(&t.header, r, "latest", "table", config)
	out.grows = false
	return t.withRankOne(e, out)
}

// first passes each key's first row, and forgets the key after expire. The result is a stream with r's event time.
func (t *top) first(e *emitter, r *rows, by []string) *rows {
	within := Entry{"within", e.option("expire")[0].Value}
	return t.withRankOne(e, e.add(&t.header, r, "first", "dedup", slices.Concat(byEntry(by), Mapping{within}, e.option("lateness"))))
}

func (t *top) withRankOne(e *emitter, out *rows) *rows {
	added := newColumns(out)
	out.columns[t.rank.id] = column{name: added.add("rank", text("1"))}
	return e.set(&t.header, out, added)
}
