package ask

import (
	"time"

	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// clockTolerance is how far a producer's clock can be ahead of the query's, without its newest rows being left out.
const clockTolerance = 5 * time.Second

// present returns the end of a range that ends now, or nil for any other range. timeText is the query's time.
// A window is in the range once it has begun, wherever it ends. A query that follows has no end.
func (p *Plan) present(timeText string, schema *columnar.Schema) *question.Present {
	if p.settings.Now.IsZero() || p.env.Follow {
		return nil
	}
	now := p.settings.Now.Add(clockTolerance)
	end := &question.Present{Last: now.UnixMicro(), LeftOut: p.times.leftOut}
	is := func(name string, kind columnar.Kind) bool {
		i := schema.Index(name)
		return i >= 0 && schema.Columns[i].Type.Kind == kind
	}
	if timeText == "window_end" && is(question.WindowStart, columnar.Timestamp) {
		end.Column = question.WindowStart
		return end
	}
	if p.sink() == nil {
		return end
	}
	switch at := p.sink().Lineage.Time(timeText, schema, p.Zone()); {
	case at.Total: // such as max(at), where one misdated row would hide all figures of its key
		return nil
	case at.Windows.Ends:
		at.Windows.Ends = false
		if starts := at.Windows.Grid(); starts != nil {
			_, end.Last = starts.Bounds(end.Last)
		}
	case is(timeText, columnar.Date) && at.Windows.Zone != "": // the query takes a date for its midnight in the query's zone
		if zone, err := calendar.Zone(at.Windows.Zone); err == nil {
			year, month, day := now.In(zone).Date()
			end.Last = time.Date(year, month, day, 12, 0, 0, 0, p.settings.Zone).UnixMicro()
		}
	}
	return end
}

// noteAhead says if a range that ends now has left out later rows. A dashboard recognizes the note's first words.
func (r *run) noteAhead() {
	if r.times.ahead.Load() {
		r.note(otherRange + "rows that are dated in the future are left out; to include them, write " + r.spell("to", "9999-01-01"))
	}
}

// leftOut takes a batch with a row that is dated after the present.
func (w *timeWatch) leftOut(b *columnar.Batch) {
	if b.Keys == nil { // otherwise a keyFilter has dropped the row, so the answer would lack it anyway
		w.ahead.Store(true)
	}
}
