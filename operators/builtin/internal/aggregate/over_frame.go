package aggregate

import (
	"cmp"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// Values in the `frame` mapping.
const (
	rowsUnit   = "rows"
	rangeUnit  = "range"
	groupsUnit = "groups"
	unbounded  = "unbounded"
)

// maxFrameDays is longer than the calendar, and short enough that no sum of microseconds overflows.
const maxFrameDays = 10_000_000

var frameFields = []spec.Field{
	{Name: "unit", Type: spec.Enum, Values: []string{rowsUnit, rangeUnit, groupsUnit}, Default: rowsUnit,
		Doc: "what `from` and `to` count: rows, the difference in the one expression of `order`, or groups of rows that tie in `order`"},
	{Name: "from", Type: spec.String, Default: unbounded, Example: "-6",
		Doc: "where the frame begins: `unbounded`, or a distance from the row, negative for earlier ones. A range of times or dates takes a period, such as `-10s`, `-7d` or `-1mo`"},
	{Name: "to", Type: spec.String, Default: "0", Example: unbounded, Doc: "where it ends, inclusive; written like `from`"},
}

// frame is the planned `frame` mapping: the rows that a function reads for each row.
type frame struct {
	from, to bound
}

// bound is one end of a frame.
type bound struct {
	unit  string // rowsUnit, rangeUnit, groupsUnit or unbounded
	sign  int    // the sign of the distance
	isEnd bool

	// The distance. In a range it is what is added to the row's value, so a descending order has negated it.
	count  int64 // in rows, groups, units of a number's last digit, or units of period
	float  float64
	period calendar.Unit
	zone   *time.Location // set for a calendar period

	desc, nullsFirst bool // the direction of `order`, for a range
}

// rowSpan is the sorted rows in [from, to).
type rowSpan struct{ from, to int32 }

func planFrame(r *verb.Reader, order *verb.Order, zone *time.Location) frame {
	v := r.Get("frame")
	if !v.Set {
		return frame{bound{unit: unbounded}, bound{unit: groupsUnit, isEnd: true}}
	}
	unit := v.Sub.Get("unit").Text
	f := frame{bound{unit: unit}, bound{unit: unit, isEnd: true}}
	r.Add(f.from.read(v.Sub.Get("from"), order, zone))
	r.Add(f.to.read(v.Sub.Get("to"), order, zone))
	if !v.Sub.Get("to").Set && f.from.sign > 0 {
		r.Errorf(v.Pos, "range", "the frame begins after the row and ends with it, so it is always empty").Hint = "write a negative from for earlier rows, or set to"
	}
	return f
}

func (f frame) mayBeEmpty() bool { return f.from.sign > 0 || f.to.sign < 0 }

// layout describes the frame for the state layout.
func (f frame) layout() statelayout.Window {
	return statelayout.Window{Kind: statelayout.Frame, From: f.from.layout(), To: f.to.layout()}
}

func (b bound) layout() statelayout.FrameBound {
	l := statelayout.FrameBound{Unit: b.unit}
	switch {
	case b.unit == unbounded:
	case b.float != 0:
		l.Distance = strconv.FormatFloat(b.float, 'g', -1, 64)
	default:
		l.Distance, l.Period = strconv.FormatInt(b.count, 10), b.period
		if b.zone != nil {
			l.Zone = b.zone.String()
		}
	}
	return l
}

func (b *bound) read(v spec.Value, order *verb.Order, zone *time.Location) error {
	n, err := strconv.ParseInt(v.Text, 10, 64)
	switch {
	case v.Text == unbounded:
		b.unit = unbounded
	case b.unit == rangeUnit && err == nil && n == 0:
		b.unit = groupsUnit
	case b.unit == rangeUnit:
		return b.readRange(v, order, zone)
	case err != nil:
		return spec.Errorf(v.Pos, "bad-value", "%q is no number of %s; write a whole number or unbounded, or set unit: range", v.Show(), b.unit)
	default:
		b.count, b.sign = clampDistance(n), cmp.Compare(n, 0)
	}
	return nil
}

// clampDistance limits a number of rows to more than a partition can have, so that no position overflows.
func clampDistance(n int64) int64 { return max(math.MinInt32, min(n, math.MaxInt32)) }

func (b *bound) readRange(v spec.Value, order *verb.Order, zone *time.Location) (err error) {
	if len(order.Programs) != 1 {
		return spec.Errorf(v.Pos, "bad-value", "a range with a distance needs exactly one expression in order")
	}
	switch t := order.Programs[0].Type(); t.Kind {
	case columnar.Int64, columnar.Decimal, columnar.Float64:
		err = b.readNumber(v, t)
	case columnar.Timestamp:
		err = b.readPeriod(v, cmp.Or(zone, time.UTC))
	case columnar.Date:
		err = b.readPeriod(v, time.UTC)
	default:
		return spec.Errorf(v.Pos, "type-mismatch", "a range with a distance needs an order by a number, a time or a date, not by %s; use unit: rows or groups", t.Values())
	}
	b.desc, b.nullsFirst = order.Desc[0], order.NullsFirst[0]
	if b.desc {
		b.count, b.float = -b.count, -b.float
	}
	return err
}

// readNumber rounds a distance that is finer than its column towards the inside of the frame.
func (b *bound) readNumber(v spec.Value, t columnar.Type) error {
	float, err := strconv.ParseFloat(v.Text, 64)
	exact, ok := new(big.Rat).SetString(v.Text)
	if err != nil || !ok {
		return spec.Errorf(v.Pos, "bad-value", "%q is no distance between values of %s; write a number or unbounded", v.Show(), t.Values())
	}
	b.sign = exact.Sign()
	if t.Kind == columnar.Float64 {
		b.float = float
		return nil
	}
	exact.Mul(exact, big.NewRat(columnar.PowersOfTen[t.Scale], 1))
	units := new(big.Int).Div(exact.Num(), exact.Denom())
	if !b.isEnd && !exact.IsInt() {
		units.Add(units, big.NewInt(1))
	}
	if units.BitLen() > 63 {
		return spec.Errorf(v.Pos, "range", "the distance %s is too large for %s; write unbounded", v.Show(), t.Values())
	}
	b.count = units.Int64()
	return nil
}

func (b *bound) readPeriod(v spec.Value, zone *time.Location) error {
	text, negative := strings.CutPrefix(v.Text, "-")
	p, err := calendar.ParsePeriod(text)
	if err != nil || p.Count < 0 {
		return spec.Errorf(v.Pos, "bad-value", "%q is no distance between times; write a period such as -10s, -7d or -1mo, or unbounded", v.Show())
	}
	days := map[calendar.Unit]int64{calendar.Days: 1, calendar.Weeks: 7, calendar.Months: 31, calendar.Years: 366}[p.Unit]
	if days > 0 && p.Count > maxFrameDays/days {
		return spec.Errorf(v.Pos, "range", "the distance %s is too large; write unbounded", v.Show())
	}
	p = p.In(zone)
	if negative {
		p.Count = -p.Count
	}
	b.count, b.period = p.Count, p.Unit
	b.sign = cmp.Compare(p.Count, 0)
	if p.Unit != calendar.Elapsed {
		b.zone = zone
	}
	return nil
}

// locate sets edges[row], for each row of a partition, to the first row of its frame or, if b is the end, to the row
// after the last. The edges never decrease.
func (b *bound) locate(s *sortedRows, partition rowSpan, edges []int32) {
	if b.unit == rangeUnit {
		b.locateInRange(s, partition, edges)
		return
	}
	distance, outermost := b.count, partition.from
	if b.isEnd {
		distance, outermost = distance+1, partition.to
	}
	for row := partition.from; row < partition.to; row++ {
		at := int64(outermost)
		switch b.unit {
		case rowsUnit:
			at = int64(row) + distance
		case groupsUnit:
			at = int64(s.peerStarts[max(0, min(int64(s.peerGroup[row])+distance, int64(len(s.peerStarts)-1)))])
		}
		edges[row] = int32(max(int64(partition.from), min(at, int64(partition.to))))
	}
}

// locateInRange is like locate for `unit: range`. A null is at distance 0 from another null, and infinitely far from
// any value.
func (b *bound) locateInRange(s *sortedRows, partition rowSpan, edges []int32) {
	values, clock := s.values[len(s.values)-1], calendar.NewClock(b.zone)
	at := partition.from
	for row := partition.from; row < partition.to; row++ {
		for ; at < partition.to; at++ {
			if order := b.compare(values, at, row, &clock); order > 0 || order == 0 && !b.isEnd {
				break
			}
		}
		edges[row] = at
	}
}

// compare returns whether another row sorts before the bound of a row's frame, at it, or after it.
func (b *bound) compare(values *columnar.Buffer, other, row int32, clock *calendar.Clock) (order int) {
	switch otherNull, null := values.IsNull(int(other)), values.IsNull(int(row)); {
	case otherNull && null:
		return 0
	case otherNull != null && otherNull == b.nullsFirst:
		return -1
	case otherNull != null:
		return 1
	case values.Type.Kind == columnar.Float64:
		order = cmp.Compare(columnar.OrderedFloat64(values.F64[other]), columnar.OrderedFloat64(values.F64[row]+b.float))
	case values.Type.Kind == columnar.Date:
		const micros = calendar.Day / columnar.MillisPerDay
		order = b.compareWhole(micros*values.I64[other], micros*values.I64[row], clock)
	default:
		order = b.compareWhole(values.I64[other], values.I64[row], clock)
	}
	if b.desc {
		return -order
	}
	return order
}

// compareWhole compares other with value plus the bound's distance.
func (b *bound) compareWhole(other, value int64, clock *calendar.Clock) int {
	switch sum := value + b.count; {
	case b.period == calendar.Days && b.count != 0:
		return cmp.Compare(other, clock.Instant(clock.Read(value)+b.count*calendar.Day))
	case b.period == calendar.Months && b.count != 0:
		return cmp.Compare(other, clock.Instant(monthsLater(clock.Read(value), b.count)))
	case sum < value != (b.count < 0): // the sum has overflowed
		return cmp.Compare(0, b.count)
	default:
		return cmp.Compare(other, sum)
	}
}

// monthsLater adds months to a wall time. A day that the month lacks becomes its last.
func monthsLater(wall, months int64) int64 {
	year, month, day := calendar.Date(calendar.FloorDiv(wall, calendar.Day))
	first := func(n int64) int64 {
		return calendar.DayNumber(year+calendar.FloorDiv(n, 12), calendar.FloorMod(n, 12)+1, 1)
	}
	return min(first(month-1+months)+day-1, first(month+months)-1)*calendar.Day + calendar.FloorMod(wall, calendar.Day)
}
