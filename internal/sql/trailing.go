package sql

import (
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
	"github.com/millrace/millrace/operators/spec"
)

// trailing returns the trailing window that computes a call as a stream's rows pass, or nil if there is none.
func (e *emitter) trailing(r *rows, x *expr) Mapping {
	order, frame := x.Over.OrderBy, x.Over.Frame
	if len(order) != 1 || order[0].Desc {
		return nil
	}
	name := r.nameOf(order[0].Expr)
	ofResults := r.window.decidedBy([]string{name}) && r.window.config == nil
	if !ofResults && (name == "" || name != r.time) {
		return nil
	}
	unlimited, peers := Entry{"last", text("unlimited")}, Entry{"peers", text("true")}
	start := frame.Start.Offset
	switch {
	case x.Text == "row_number" && len(x.Args) == 0 && x.Filter == nil, x.Text == "lag" && e.isShortLag(x):
		return Mapping{unlimited}
	case !translate.IsAggregate(x.Text) || frame.End.Sign != 0 || frame.Start.Sign >= 0:
		return nil
	case start == nil && frame.Unit == "rows":
		return Mapping{unlimited}
	case start == nil:
		return Mapping{unlimited, peers}
	case frame.Unit == "rows" && e.rowCount(start) < maxRows:
		return Mapping{{"last_rows", derived(strconv.FormatInt(e.rowCount(start)+1, 10), start)}}
	case frame.Unit != "range" || ofResults && name == r.window.start:
		return nil
	}
	length, margin := e.elapsed(e.interval(start))
	if margin != 0 || length < 0 || length >= longest {
		return nil
	}
	// RANGE includes a row at exactly that distance, and last does not.
	return Mapping{{"last", derived(spec.DurationText(length+time.Microsecond), start)}, peers}
}

func (e *emitter) isShortLag(x *expr) bool {
	if len(x.Args) < 2 {
		return true
	}
	n, ok := e.wholeNumber(x.Args[1])
	return ok && n >= 1 && n <= maxLag
}

// wholeNumber returns the value of a constant, rounded.
func (e *emitter) wholeNumber(x *expr) (int64, bool) {
	if !isConstant(x) {
		return 0, false
	}
	n, isNull, err := e.constants.Integer(x)
	return n, err == nil && !isNull
}

// trailingCall returns the settings of the verb aggregate for a call, and the call as that computes it.
func (e *emitter) trailingCall(r *rows, x *expr) (Mapping, *expr) {
	window := e.trailing(r, x)
	config := Mapping{{"window", slices.Concat(window, e.option("lateness"))}}
	if keepsKeys(window) {
		config = append(config, e.option("expire")...)
	}
	if x.Text == "row_number" {
		x = call(x.Span, "count")
	}
	return config, x
}

// keepsKeys reports whether a trailing window keeps a key however long ago its last row was.
func keepsKeys(window Mapping) bool {
	return window[0].Key == "last_rows" || window[0].Value.(translate.Text).Code == "unlimited"
}

// withoutLagDefaults turns the third argument of lag, which a trailing window lacks, into a CASE.
func withoutLagDefaults(whole *expr) *expr {
	return replace(whole, func(x *expr) *expr {
		if !isWindowCall(x) || x.Text != "lag" || len(x.Args) != 3 || x.Args[1].Kind != syntax.Number {
			return nil
		}
		value, found := *x, *x
		value.Args = x.Args[:2]
		found.Args = []*expr{number(x.Span, 1), x.Args[1]}
		return when(x.Span, isNull(&found), x.Args[2], &value)
	})
}
