package window

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// Trailing windows: each row has its own, covering the rows of its key up to itself.
const (
	lastTime = "last"
	lastRows = "last_rows"
	next     = "next"
	peers    = "peers"
)

// unlimited is the value of `last` for all rows of the key so far.
const unlimited = "unlimited"

// trailingFields are the `window` fields for trailing windows.
var trailingFields = []spec.Field{
	{Name: lastTime, Type: spec.Duration, Min: "1us", Values: []string{unlimited}, Doc: "a trailing window of this length for each row. `unlimited` gives running totals", Example: "10m"},
	{Name: lastRows, Type: spec.Int, Min: "1", Max: "10000", Doc: "like `last`, but over this many rows of the key", Example: "100"},
	{Name: next, Type: spec.Duration, Min: "1us", Doc: "how far `next(x)` looks ahead, in event time; every row waits this long. It stands alone, or beside `last` or `last_rows`", Example: "10m"},
	{Name: peers, Type: spec.Boolean, Doc: "with `last`: a row's window also has the later rows of its key with the same event time, as in SQL's `RANGE`", Example: "true"},
}

// IsTrailing reports whether a `window` mapping describes a trailing window.
func IsTrailing(window spec.Value) bool {
	return window.Sub.Get(lastTime).Set || window.Sub.Get(lastRows).Set || window.Sub.Get(next).Set
}

// Trailing is a planned trailing window.
type Trailing struct {
	Size      int64 // microseconds, or rows
	Rows      bool
	Unlimited bool  // in place of a size
	Next      int64 // how far it looks ahead, in microseconds
	Peers     bool  // it ends with the last row of the same time
	Lateness  int64
}

// OnlyNext reports whether the window has no earlier rows.
func (w Trailing) OnlyNext() bool { return w.Size == 0 && !w.Unlimited }

// KeepsKeys reports whether a key's state outlasts any time without rows.
func (w Trailing) KeepsKeys() bool { return w.Rows || w.Unlimited }

// PlanTrailing reads a `window` mapping for which IsTrailing is true.
func PlanTrailing(v spec.Value) (w Trailing, err error) {
	kind, length, err := windowKind(v)
	given := v.Sub.Get(next)
	switch {
	case !slices.ContainsFunc(windowKinds, func(k string) bool { return v.Sub.Get(k).Set }):
		kind, length = next, spec.Value{}
	case err != nil:
		return w, err
	case kind != lastTime && kind != lastRows:
		return w, spec.Errorf(given.Pos, "window", "next looks ahead from a row, so it does not apply to a %s window", kind)
	}
	for _, name := range []string{"longest", "offset", "zone"} {
		if given := v.Sub.Get(name); given.Set {
			return w, spec.Errorf(given.Pos, "window", "a %s window ends with its row, so %s does not apply", kind, name)
		}
	}
	if w.Next, err = verb.Micros(v.Sub.Get(next)); err != nil {
		return w, err
	}
	w.Peers = v.Sub.Get(peers).Bool
	if w.Peers && kind != lastTime {
		return w, peersError(v)
	}
	w.Unlimited = length.Text == unlimited
	if w.Rows = kind == lastRows; w.Rows {
		w.Size = length.Int
	} else if w.Size, err = verb.Micros(length); err != nil {
		return w, err
	}
	w.Lateness, err = verb.Micros(v.Sub.Get("lateness"))
	return w, err
}

func peersError(window spec.Value) error {
	e := spec.Errorf(window.Sub.Get(peers).Pos, "window", "peers applies only to a window with last")
	e.Hint = "remove peers"
	return e
}

// Layout describes the window for the state layout. It omits peers and how far it looks ahead, which may change.
func (w Trailing) Layout() statelayout.Window {
	switch {
	case w.Rows:
		return statelayout.Window{Kind: statelayout.LastRows, Rows: w.Size}
	case w.Unlimited:
		return statelayout.Window{Kind: statelayout.Unlimited}
	case w.OnlyNext():
		return statelayout.Window{Kind: statelayout.Next}
	}
	return statelayout.Window{Kind: statelayout.Last, Size: statelayout.Micros(w.Size)}
}
