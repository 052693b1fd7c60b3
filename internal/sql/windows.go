package sql

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/contract/hints"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

const (
	windowStart = "window_start"
	windowEnd   = "window_end"
	windowTime  = "window_time" // the last microsecond, which is the event time of the window's results
)

// windowArguments lists the lengths that each function takes. All but session can have an offset after them.
var windowArguments = map[string][]string{"tumble": {"size"}, "hop": {"slide", "size"}, "cumulate": {"step", "size"}, "session": {"gap"}}

// A windows node gives each row the bounds of its windows.
type windows struct {
	header
	input     node
	kind      string
	time      *expr
	lengths   []*expr
	offset    *expr
	partition []*expr
	bounds    [3]int // window_start, window_end and window_time
}

// A window is what the emitter knows about the windows of a stream's rows.
type window struct {
	start, end, last string // the columns; empty if they are gone
	length           string // if all windows have the same
	// spread is how far a row's event time can precede the window's last microsecond: 0 for a window's results.
	spread time.Duration
	config Mapping // of an operator that collects the rows of a window; nil for results

	// pending is set while the columns do not exist yet, because an aggregate may compute them for much less.
	pending   *windows
	time      string
	partition []string
	untimed   bool // no watermark closes them, so their bounds become plain columns
}

func (b *binder) bindWindows(t *syntax.Table, outer *names) relation {
	written := t.Windows
	in := b.table(written.Input, outer)
	own := &names{fields: in.fields}
	bind := func(x *expr) *expr { return b.bind(x, own) }
	w := &windows{input: in.plan, kind: written.Kind, time: bind(written.Time), lengths: written.Lengths, partition: each(written.PartitionBy, bind)}
	arguments := windowArguments[w.kind]
	if len(w.lengths) == len(arguments)+1 && w.kind != "session" {
		w.lengths, w.offset = w.lengths[:len(arguments)], w.lengths[len(arguments)]
	}
	if len(w.lengths) != len(arguments) || w.partition != nil && w.kind != "session" {
		refuse(invalid(t.Span, "the arguments do not fit %s", w.kind).WithHint("write %s(table, time, %s)", w.kind, strings.Join(arguments, ", ")))
	}
	w.header = b.above(in.plan, t.Span, nil)
	added := []string{windowStart, windowEnd, windowTime}
	_, fields := divide(in.fields, func(f field) bool { return slices.Contains(added, f.name) })
	for i, name := range added {
		w.bounds[i] = b.newColumn()
		w.has[w.bounds[i]] = true
		fields = append(fields, field{table: in.fields[0].table, name: name, value: columnAt(t.Span, w.bounds[i]), extra: name == windowTime})
	}
	return relation{plan: w, fields: fields}
}

func (w *windows) push(terms []*expr) node {
	below, above := divide(terms, func(term *expr) bool { return w.input.head().has.cover(term) && !readsClock(term) })
	w.input = w.input.push(below)
	return filtered(w, above)
}

func (w *windows) require(wanted columns) {
	w.input.require(wanted.and(reads(w.time)).and(reads(w.partition...)))
}

func (w *windows) emit(e *emitter) *rows {
	r := e.rowsOf(w.input).clone()
	at, timed := w.check(e, r)
	names := newColumns(r)
	size := w.lengths[len(w.lengths)-1]
	length, margin := e.elapsed(e.interval(size))
	r.window = &window{
		start: names.take(windowStart), end: names.take(windowEnd), last: names.take(windowTime),
		spread: length + margin, config: w.config(e),
		pending: w, time: at, partition: each(w.partition, r.nameOf),
	}
	if w.isFixed() {
		r.window.length = e.period(size).Code
	}
	for i, name := range r.window.names() {
		r.columns[w.bounds[i]] = column{name: name}
	}
	if !timed {
		r.window.untimed = true
		r = e.addBounds(r)
	}
	return r
}

// check refuses windows that r cannot have. It returns the code of their time, and whether that is the event time.
func (w *windows) check(e *emitter, r *rows) (code string, timed bool) {
	at := e.value(r, w.time)
	timed = r.time != "" && r.nameOf(w.time) == r.time
	for _, x := range w.lengths {
		if length, _ := e.elapsed(e.interval(x)); length <= 0 {
			refuse(invalid(x.Span, "the length of a window must be positive"))
		}
	}
	switch {
	case e.options.Prompt && !w.isFixed():
		unsupported(w.at, w.kind+" at the prompt", "write a pipeline file whose source has an event_time")
	case w.isFixed() && at.Type.Kind == columnar.Date:
		return "timestamp(" + at.Code + ")", false
	case at.Type.Kind != columnar.Timestamp:
		refuse(syntax.Errorf(w.time.Span, "type-mismatch", "%s is not a timestamp", e.constants.Quote(w.time.Span)).
			WithHint("name a column that is, or declare this one as a timestamp%s", r.arrivalHint()))
	case timed, w.isFixed():
	case !r.isStream():
		unsupported(w.at, w.kind+" on a table", "write tumble or hop")
	default:
		unsupported(w.time.Span, w.kind+" on a column that is not the event time", r.eventTimeHint()+"; or write tumble or hop")
	}
	return at.Code, timed
}

// isFixed reports whether the windows can be computed as columns of each row, which need no watermark.
func (w *windows) isFixed() bool { return w.kind == "tumble" || w.kind == "hop" }

// eventTimeHint says how a stream's window can go by the event time.
func (r *rows) eventTimeHint() string {
	switch {
	case r.time != "":
		return "name " + r.timeInSQL() + ", or change the source's event_time"
	case r.EventTime:
		return "select window_time from earlier windows, or name a source's event time with field, beside its arrival or expr"
	}
	return "make the time its source's event_time" + r.arrivalHint()
}

// arrivalHint returns the end of a hint that asks for the event time, if no column of a stream holds it.
func (r *rows) arrivalHint() string {
	switch {
	case !r.isStream() || r.time != "" || r.window != nil:
		return ""
	case r.EventTime:
		return "; to get a column with a source's event time, name it with field, beside arrival or expr"
	}
	return "; " + hints.Arrival
}

func (r *rows) timeInSQL() string { return cmp.Or(r.written(r.time), "the event time") }

// config returns the window of the verb aggregate.
func (w *windows) config(e *emitter) Mapping {
	lengths := each(w.lengths, e.gridPeriod)
	var config Mapping
	switch w.kind {
	case "tumble":
		config = Mapping{{"tumbling", lengths[0]}}
	case "hop":
		config = Mapping{{"hopping", Mapping{{"size", lengths[1]}, {"slide", lengths[0]}}}}
	case "cumulate":
		config = Mapping{{"cumulative", Mapping{{"size", lengths[1]}, {"step", lengths[0]}}}}
	case "session":
		config = Mapping{{"session", e.period(w.lengths[0])}, {"longest", text(spec.DurationText(longest))}}
	}
	if w.offset != nil {
		config = append(config, Entry{"offset", e.period(w.offset)})
	}
	return config
}

func (w *window) names() []string { return []string{w.start, w.end, w.last} }

// isBound reports whether a column is one of the window's.
func (w *window) isBound(name string) bool { return name != "" && slices.Contains(w.names(), name) }

// decidedBy reports whether rows that are equal in some columns have windows with the same end. w can be nil.
func (w *window) decidedBy(names []string) bool {
	return w != nil && slices.ContainsFunc(names, func(name string) bool {
		return w.isBound(name) && (name != w.start || w.length != "" || w.pending != nil && w.pending.kind == "session")
	})
}

// collecting returns the setting window for an operator that waits for all rows of one.
func (e *emitter) collecting(w *window) Entry {
	if w.config == nil { // results with the same end have the same event time
		return Entry{"window", Mapping{{"tumbling", text("1us")}}}
	}
	return Entry{"window", slices.Concat(w.config, e.option("lateness"))}
}
