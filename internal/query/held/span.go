package held

import (
	"math"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

var (
	// AllTimes is the span of a query that needs every row.
	AllTimes = Span{Low: math.MinInt64, High: math.MaxInt64, Nulls: true}
	noTimes  = Span{Low: math.MaxInt64, High: math.MinInt64}
)

// Span is the times from Low to High inclusive, as their column holds them, and null if Nulls is set.
type Span struct {
	Low, High int64
	Nulls     bool
}

// TimeColumn returns the column by which a sink's rows can be held in part, if there is one.
func TimeColumn(sink *outputs.Sink) (_ columnar.Column, found bool) {
	schema := sink.Schema()
	i := schema.Index(sink.Time)
	// The query decides which of a stream's rows with one key counts, so it needs all or none of them.
	if i < 0 || !isTime(schema.Columns[i]) || !sink.Table && sink.Key != nil && !slices.Contains(sink.Key, sink.Time) {
		return columnar.Column{}, false
	}
	return schema.Columns[i], true
}

func isTime(c columnar.Column) bool {
	return c.Type.Kind == columnar.Timestamp || c.Type.Kind == columnar.Date
}

// timeValues is a column of times.
type timeValues struct {
	column arrow.Array
	values []int64
	nulls  bool
}

func timesIn(column arrow.Array) timeValues {
	return timeValues{column, columnar.Int64s(column), column.NullN() > 0}
}

// at returns the time of a row, unless that is null.
func (t *timeValues) at(row int32) (_ int64, valid bool) {
	return t.values[row], !t.nulls || t.column.IsValid(int(row))
}

func (s Span) has(t int64, valid bool) bool {
	return valid && s.Low <= t && t <= s.High || !valid && s.Nulls
}

func (s *Span) add(t int64, valid bool) {
	if valid {
		s.Low, s.High = min(s.Low, t), max(s.High, t)
	} else {
		s.Nulls = true
	}
}

func (s Span) covers(other Span) bool {
	return (other.Low > other.High || s.Low <= other.Low && other.High <= s.High) && (s.Nulls || !other.Nulls)
}

func (s Span) overlaps(other Span) bool {
	both := s.within(other)
	return both.Low <= both.High || both.Nulls
}

// within returns the times that both spans have.
func (s Span) within(other Span) Span {
	return Span{max(s.Low, other.Low), min(s.High, other.High), s.Nulls && other.Nulls}
}

// with returns a span that covers both spans.
func (s Span) with(other Span) Span {
	return Span{min(s.Low, other.Low), max(s.High, other.High), s.Nulls || other.Nulls}
}

// padded returns the span to hold for a query of s, with room for the next refreshes of a chart whose end moves.
// unit is that of the column.
func (s Span) padded(unit time.Duration) Span {
	const far = 1 << 60 // no sum of such times overflows
	if s.Low > s.High {
		return s
	}
	if -far < s.High && s.High < far {
		now, hour := time.Now().UnixNano()/int64(unit), int64(time.Hour/unit)
		room := min((s.High-max(s.Low, -far))/8, 24*hour)
		if s.High >= now-hour { // rows that do not exist yet cost nothing
			room = max(room, 2*hour)
		}
		s.High += max(room, 0)
	}
	if s.Low > -far { // the clocks of clients differ
		s.Low -= int64(time.Minute / unit)
	}
	return s
}
