package window

import (
	"fmt"

	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// Trailing windows: each row has its own, covering the rows of its key up to itself.
const (
	lastTime = "last"
	lastRows = "last_rows"
)

// trailingFields are the `window` fields for trailing windows.
var trailingFields = []spec.Field{
	{Name: lastTime, Type: spec.Duration, Min: "1us", Doc: "a trailing window per row: the rows of its key during this time, up to and including the row, which is emitted with the `compute` columns added", Example: "10m"},
	{Name: lastRows, Type: spec.Int, Min: "1", Max: "10000", Doc: "like `last`, but over this many rows of the key", Example: "100"},
}

// IsTrailing reports whether a `window` mapping describes a trailing window.
func IsTrailing(window spec.Value) bool {
	return window.Sub.Get(lastTime).Set || window.Sub.Get(lastRows).Set
}

// Trailing is a planned trailing window.
type Trailing struct {
	Size     int64 // microseconds, or rows
	Rows     bool
	Lateness int64
}

// PlanTrailing reads a `window` mapping for which IsTrailing is true.
func PlanTrailing(v spec.Value) (w Trailing, err error) {
	kind, length, err := windowKind(v)
	if err != nil {
		return w, err
	}
	for _, name := range []string{"longest", "offset", "zone"} {
		if given := v.Sub.Get(name); given.Set {
			return w, spec.Errorf(given.Pos, "window", "a %s window ends with its row, so %s does not apply", kind, name)
		}
	}
	if w.Rows = kind == lastRows; w.Rows {
		w.Size = length.Int
	} else if w.Size, err = verb.Micros(length); err != nil {
		return w, err
	}
	w.Lateness, err = verb.Micros(v.Sub.Get("lateness"))
	return w, err
}

// String formats the window for the state layout.
func (w Trailing) String() string {
	if w.Rows {
		return fmt.Sprintf("last %d rows", w.Size)
	}
	return "last " + spec.DurationText(verb.Duration(w.Size))
}
