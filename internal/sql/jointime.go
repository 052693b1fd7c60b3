package sql

import (
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/operators/spec"
)

// joinTiming describes a join that can forget a stream's rows.
type joinTiming struct {
	config Mapping
	time   string // of the result
	window *window
}

// timing returns nil for a join that must keep all rows.
func (j *join) timing(e *emitter, left, right *rows, keys []joinKey) *joinTiming {
	if j.asOf != nil {
		return j.temporal(e, left, right)
	}
	if keys == nil {
		return nil
	}
	if t := j.byWindow(e, left.window, right.window, keys); t != nil {
		return t
	}
	if left.time == "" || right.time == "" {
		return nil
	}
	return j.byInterval(e, left, right)
}

func (j *join) temporal(e *emitter, left, right *rows) *joinTiming {
	at := j.asOf.Span
	now := j.asOfNow()
	switch {
	case e.options.Prompt:
		unsupported(at, "AS OF at the prompt", "write a plain JOIN, or a pipeline file")
	case !left.isStream():
		unsupported(at, "AS OF with a table on the left", "remove it: a join of tables follows the changes of both")
	case right.isStream():
		unsupported(at, "AS OF on a stream", "give its source table: {key: …, history: true}, so that each row is a version of its key")
	case left.time == "" && !now && !left.EventTime:
		unsupported(at, "AS OF for a stream without event time", "give its source an event_time, or write AS OF proctime()"+left.arrivalHint())
	case left.time != "" && !now && left.nameOf(j.asOf) != left.time:
		unsupported(at, "AS OF another time than the stream's event time", "name "+left.timeInSQL())
	case left.time == "" && !now:
		unsupported(at, "AS OF a column that does not hold the event time", "write AS OF proctime(), which uses each row's event time here if the table has versions"+left.arrivalHint())
	}
	t := &joinTiming{time: left.time, window: left.window}
	if left.EventTime {
		t.config = e.option("lateness")
	}
	if now && left.time != "" {
		t.config = append(t.config, Entry{"lookup", text("true")})
	}
	return t
}

func (j *join) asOfNow() bool { return identity(j.asOf) == identity(call(j.at, "proctime")) }

// checkAsOf refuses a time that the planned join does not go by.
func (j *join) checkAsOf(right, joined *rows) {
	if j.asOf != nil && joined.Lookup && right.Dated && !j.asOfNow() {
		unsupported(j.asOf.Span, "AS OF a row's time on a table that keeps no versions",
			"join a source that has table: {key: …, history: true}, such as a topic; or write AS OF proctime() for the current rows, which can be later ones")
	}
}

// byWindow returns the timing of a join whose keys put both rows in windows with the same end.
func (j *join) byWindow(e *emitter, left, right *window, keys []joinKey) *joinTiming {
	if left == nil || right == nil {
		return nil
	}
	sameLength := left.length != "" && left.length == right.length
	if !slices.ContainsFunc(keys, func(k joinKey) bool {
		return k.compares(left.end, right.end) || sameLength && k.compares(left.start, right.start)
	}) {
		return nil
	}
	t := &joinTiming{config: within(right.spread, left.spread, nil)}
	if left.spread > 0 || right.spread > 0 {
		t.config = append(t.config, e.option("lateness")...)
	}
	if j.kind != "full" { // a pair has the later of its times, which still lies in the left window
		t.window = left
	}
	return t
}

// byInterval returns the timing of a join whose terms bound the distance of the event times from both sides.
// The interval can be wider than they are, so they stay in the condition.
func (j *join) byInterval(e *emitter, left, right *rows) *joinTiming {
	const unbounded = time.Duration(math.MaxInt64)
	before, after := unbounded, unbounded
	var bounds []*expr
	for _, term := range j.terms {
		d := distance{e: e, sides: [2]*rows{left, right}}
		if !isComparison(term) || term.Text == "<>" || !d.add(term.Args[0], 1) || !d.add(term.Args[1], -1) {
			continue
		}
		// As a bound on right - left:
		comparison, bound := term.Text, -d.constant
		if d.times == [2]int{1, -1} {
			comparison, bound = mirrored[comparison], d.constant
		} else if d.times != [2]int{-1, 1} {
			continue
		}
		if comparison[0] != '>' {
			after = min(after, max(0, bound+d.margin))
		}
		if comparison[0] != '<' {
			before = min(before, max(0, d.margin-bound))
		}
		bounds = append(bounds, term)
	}
	if before == unbounded || after == unbounded {
		return nil
	}
	return &joinTiming{config: append(within(before, after, bounds), e.option("lateness")...)}
}

func within(before, after time.Duration, from []*expr) Mapping {
	return Mapping{{"within", Mapping{{"before", derived(spec.DurationText(before), from...)}, {"after", derived(spec.DurationText(after), from...)}}}}
}

// A distance is a sum of event times and constant intervals.
type distance struct {
	e        *emitter
	sides    [2]*rows
	times    [2]int // how often each side's event time counts
	constant time.Duration
	margin   time.Duration // by which the calendar can change constant
}

// add adds or subtracts x, and reports whether it is such a sum.
func (d *distance) add(x *expr, sign int) bool {
	switch {
	case isConstant(x):
		interval, err := d.e.constants.Interval(x)
		length, margin := d.e.elapsed(interval)
		d.constant += time.Duration(sign) * length
		d.margin += margin
		return err == nil && length.Abs() < longest && d.constant.Abs() < longest
	case isOperator(x, "+") && len(x.Args) == 2:
		return d.add(x.Args[0], sign) && d.add(x.Args[1], sign)
	case isOperator(x, "-") && len(x.Args) == 2:
		return d.add(x.Args[0], sign) && d.add(x.Args[1], -sign)
	}
	for side, r := range d.sides {
		if r.nameOf(x) == r.time {
			d.times[side] += sign
			return true
		}
	}
	return false
}
