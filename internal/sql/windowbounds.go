package sql

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

// maxCopies limits the windows of hop for one row, unless an aggregate computes them. Their list must fit in an expression.
const maxCopies = 2000

// rowsOf emits a node, with all of its columns.
func (e *emitter) rowsOf(n node) *rows { return e.addBounds(n.emit(e)) }

// rowsFor emits a node for a part that treats each row by itself. Windows stay pending unless it reads their bounds.
func (e *emitter) rowsFor(n node, list []*expr) *rows {
	r := n.emit(e)
	if r.readsBounds(list) {
		return e.addBounds(r)
	}
	return r
}

func (r *rows) readsBounds(list []*expr) bool {
	return r.window != nil && slices.ContainsFunc(r.namesOf(reads(list...)), r.window.isBound)
}

// addBounds computes the columns of pending windows.
func (e *emitter) addBounds(r *rows) *rows {
	if r.window == nil || r.window.pending == nil {
		return r
	}
	w := *r.window
	n := w.pending
	w.pending = nil
	if !n.isFixed() {
		unsupported(n.at, n.kind+" without a GROUP BY on its bounds right after it", "group by window_start and window_end, and read them in HAVING or an outer query")
	}
	slide, size := n.lengths[0], n.lengths[len(n.lengths)-1]
	start := n.latestStart(e, w.time)
	if n.kind == "tumble" {
		r = e.add(&n.header, r, "window_"+n.label, "set", Mapping{{w.start, start}})
	} else {
		steps := make([]string, n.copies(e))
		for i := range steps {
			steps[i] = strconv.Itoa(-i)
		}
		list := "[" + strings.Join(steps, ", ") + "]"
		if w.untimed { // a row without a time stays a single row, as with tumble
			list = "(" + w.time + ") == nil ? [0] : " + list
		}
		r = e.add(&n.header, r, "hop_"+n.label, "unnest", Mapping{{"list", derived(list, n.lengths...)}, {"as", text(w.start)}})
		r.unique = nil
		r = e.add(&n.header, r, "window_"+n.label, "set", Mapping{{w.start, e.shifted(start, slide, translate.Name(w.start))}})
	}
	end := e.shifted(read(w.start), size, "1")
	r = e.add(&n.header, r, "window_end_"+n.label, "set", Mapping{{w.end, end}, {w.last, lastOf(end)}})
	r.window = &w
	if n.kind == "hop" || w.untimed {
		r.window = nil
	}
	return r
}

// lastOf returns the last microsecond before a time.
func lastOf(end translate.Text) translate.Text {
	return end.Wrap(`from_unix(unix(`, `, "us") - 1, "us")`)
}

// latestStart returns the start of the last window that holds a time.
func (w *windows) latestStart(e *emitter, at string) translate.Text {
	slide := e.gridPeriod(w.lengths[0]).Code
	if w.offset == nil {
		return derived(fmt.Sprintf("truncate(%s, %q)", at, slide), w.lengths...)
	}
	offset, offsetMargin := e.elapsed(e.interval(w.offset))
	if _, margin := e.elapsed(e.interval(w.lengths[0])); margin+offsetMargin != 0 {
		unsupported(w.offset.Span, "an offset of calendar windows that a pipeline does not group by", "write the size in hours, or use date_trunc")
	}
	shift := fmt.Sprintf("duration(%d)", offset.Microseconds())
	return derived(fmt.Sprintf("truncate(%s - %s, %q) + %[2]s", at, shift, slide), w.offset, w.lengths[0])
}

// copies returns in how many windows of hop each row lies.
func (w *windows) copies(e *emitter) int {
	intervals := each(w.lengths, e.interval)
	slide, slideMargin := e.elapsed(intervals[0])
	size, sizeMargin := e.elapsed(intervals[1])
	switch {
	case size%slide != 0 || (slideMargin == 0) != (sizeMargin == 0) || (intervals[0].Months == 0) != (intervals[1].Months == 0):
		unsupported(w.lengths[1].Span, "a size that is no multiple of the slide", "write hop(table, time, slide, size), with both in one unit; in a zone, a day is not always 24 hours")
	case size/slide > maxCopies:
		refuse(syntax.Errorf(w.at, "too-large", "each row would lie in more than %d windows", maxCopies).WithHint("choose a longer slide, or group by the window in a pipeline"))
	}
	return int(size / slide)
}

// shifted returns the bound of a window that lies some lengths after another.
func (e *emitter) shifted(bound translate.Text, length *expr, times string) translate.Text {
	i := e.interval(length)
	elapsed, margin := e.elapsed(i)
	bound.Derived = bound.Derived || derived("", length).Derived
	switch {
	case margin == 0:
		return bound.Wrap("", fmt.Sprintf(" + duration(%d * %s)", elapsed.Microseconds(), times))
	case i.Months != 0:
		return bound.Wrap("timestamp(add_months(date(", fmt.Sprintf("), %d * %s))", i.Months, times))
	}
	return bound.Wrap("timestamp(date(", fmt.Sprintf(") + %d * %s)", i.Days, times))
}
