package lifecycle

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
)

// The model counts time in microseconds since origin, at which every window that it draws begins.
const (
	second = int64(time.Second / time.Microsecond)
	never  = math.MinInt64 // the watermark before the first row
)

var origin = time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC)

func timestamp(t int64) string {
	return origin.Add(time.Duration(t) * time.Microsecond).Format(time.RFC3339Nano)
}

func duration(t int64) string { return fmt.Sprintf("%ds", t/second) }

// A relation is everything that passes one port: the rows of a stream, or the last rows of a table.
type relation struct {
	columns []column
	rows    []row
	table   bool
	key     []string // of a table; nil if it has lost its key

	// asOf returns a table as it was at an event time; nil unless it has its history.
	asOf func(t int64) relation
	// versioned is set if a temporal join reads the table's changes, and so decides lateness.
	versioned bool
	lineage

	ports map[string]relation // the operator's side outputs
	late  int                 // rows that the operator found late
}

// A lineage sums up what lies upstream of a relation.
type lineage struct {
	grows bool // rows arrive after the first start
	waits bool // an operator holds rows until the watermark passes them
	keyed bool // an operator has state

	guessedTimes bool // event times depend on the order of arrival
	flushedEarly bool // the input ends once before it is followed
	unbound      bool // a source has no out_of_order
}

func (l lineage) and(o lineage) lineage {
	return lineage{l.grows || o.grows, l.waits || o.waits, l.keyed || o.keyed, l.guessedTimes || o.guessedTimes, l.flushedEarly || o.flushedEarly, l.unbound || o.unbound}
}

type column struct {
	name string
	kind kind
}

type kind int

const (
	text    kind = iota // string
	number              // int64
	instant             // a string from timestamp
	list                // []any of int64
	halves              // int64 or half, in a column of floats
	other               // compared, but not computed with
	guessed             // guess
)

// A guess is a value that depends on the order of arrival. Operators can copy it, but not read it.
type guess struct{ value any }

// A row is immutable.
type row struct {
	values values
	time   int64
	place  place
	piece  int // the number of the arrival that brought it

	// undecided is set until an operator has decided whether the row is late. Its split's
	// watermark before the row is then between watermark and watermarkAtMost.
	undecided                  bool
	watermark, watermarkAtMost int64
	latest                     int64 // the highest event time in its split so far
}

// A place breaks ties between rows of equal time. Its source is "" if the row has none.
type place struct {
	source        string
	split, offset int
}

// values maps column names to values; nil is null.
type values map[string]any

func (v values) get(name string) any {
	switch v[name].(type) {
	case guess:
		panic(undetermined("column " + name + " depends on the order of arrival"))
	case float64:
		panic(undetermined("the model does not compute with floats"))
	}
	return v[name]
}

// format returns the named values as text.
func (v values) format(names []string) string {
	parts := make([]string, len(names))
	for i, name := range names {
		parts[i] = fmt.Sprintf("%s=%v", name, v[name])
	}
	return strings.Join(parts, " ")
}

func (v values) String() string { return v.format(slices.Sorted(maps.Keys(v))) }

// with returns the row with one more value, or another one.
func (r row) with(name string, value any) row {
	r.values = maps.Clone(r.values)
	r.values[name] = value
	return r
}

// names returns the names of the columns that have one of the kinds, or of all without any.
func (r relation) names(kinds ...kind) []string {
	var names []string
	for _, c := range r.columns {
		if len(kinds) == 0 || slices.Contains(kinds, c.kind) {
			names = append(names, c.name)
		}
	}
	return names
}

func (r relation) column(name string) column {
	return r.columns[slices.IndexFunc(r.columns, func(c column) bool { return c.name == name })]
}

// guess turns the values of some columns into guesses. No other relation may share the rows.
func (r *relation) guess(names []string) {
	for _, name := range names {
		r.columns[slices.Index(r.names(), name)].kind = guessed
		for _, x := range r.rows {
			x.values[name] = guess{x.values[name]}
		}
	}
}

// emptied returns the output of a stateless operator over r, before it has any rows.
func (r relation) emptied() relation {
	return relation{columns: slices.Clone(r.columns), table: r.table, key: r.key, lineage: r.lineage}
}

// keyedOutput returns the output of an operator with state over r, before it has any rows.
func (r relation) keyedOutput() relation {
	return relation{columns: slices.Clone(r.columns), lineage: r.and(lineage{keyed: true})}
}

// groups divides rows by the values of some columns, in the order of their first rows.
func groups(rows []row, by []string) [][]row {
	var all [][]row
	index := map[string]int{}
	for _, r := range rows {
		key := ""
		for _, name := range by {
			key += fmt.Sprintf("%v,", r.values.get(name))
		}
		if _, ok := index[key]; !ok {
			index[key], all = len(all), append(all, nil)
		}
		all[index[key]] = append(all[index[key]], r)
	}
	return all
}

// sorted orders rows by compare, and then by their places.
func sorted(rows []row, compare func(a, b row) int) []row {
	for i, a := range rows {
		for _, b := range rows[:i] {
			placed := a.place.source != "" && a.place.source == b.place.source && a.place != b.place
			if !placed && compare(a, b) == 0 && a.values.String() != b.values.String() {
				panic(undetermined("nothing orders " + a.values.String() + " and " + b.values.String()))
			}
		}
	}
	return slices.SortedStableFunc(slices.Values(rows), func(a, b row) int {
		return cmp.Or(compare(a, b), cmp.Compare(a.place.split, b.place.split), cmp.Compare(a.place.offset, b.place.offset))
	})
}

func byTime(a, b row) int { return cmp.Compare(a.time, b.time) }

// asNumber gives up on other values, which an edit can put into a column.
func asNumber(v any) int64 {
	n, ok := v.(int64)
	if !ok {
		panic(undetermined("the model computes only with integers"))
	}
	return n
}

// compareNumbers puts null first.
func compareNumbers(a, b any) int {
	orLeast := func(v any) int64 {
		if v == nil {
			return math.MinInt64
		}
		return asNumber(v)
	}
	return cmp.Compare(orLeast(a), orLeast(b))
}

// admit returns the rows of in that are not late, and adds the others to a port of r. A row is late
// once the watermark has reached deadline(its time).
func (r *relation) admit(in relation, port string, deadline func(t int64) int64) []row {
	if in.guessedTimes {
		panic(undetermined("event times depend on the order of arrival"))
	}
	if in.unbound {
		panic(undetermined("the operator needs a bound"))
	}
	var timely []row
	late := in.emptied()
	for _, x := range in.rows {
		switch due := deadline(x.time); {
		case !x.undecided || x.watermarkAtMost < due:
			x.undecided = false
			timely = append(timely, x)
		case x.watermark >= due:
			late.rows = append(late.rows, x)
		default:
			panic(undetermined("an appended row is behind the watermark of another file"))
		}
	}
	if r.ports == nil {
		r.ports = map[string]relation{}
	}
	r.ports[port], r.late, r.waits = late, r.late+len(late.rows), true
	return timely
}

// pointDeadline is the deadline of an operator without windows.
func pointDeadline(lateness int64) func(int64) int64 {
	return func(t int64) int64 { return t + 1 + lateness }
}
