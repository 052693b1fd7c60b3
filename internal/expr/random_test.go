package expr

import (
	"fmt"
	"maps"
	"math"
	"math/rand"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// newRand prints its seed, so that a failure can be repeated with -seed.
func newRand(t testing.TB) *rand.Rand {
	return rand.New(rand.NewSource(int64(testseed.Get(t))))
}

// mustSchema returns a schema of columns such as "i int64"; "user/id int64" is an object's member.
func mustSchema(t testing.TB, columns ...string) *columnar.Schema {
	t.Helper()
	var cols []columnar.Column
	for _, c := range columns {
		space := strings.LastIndexByte(c, ' ')
		if nested := strings.IndexAny(c, "[{"); nested >= 0 {
			space = nested - 1
		}
		name := c[:space]
		ct, err := columnar.ParseType(c[space:])
		if err != nil {
			t.Fatal(err)
		}
		cols = append(cols, columnar.Member(ct, strings.Split(name, "/")...))
	}
	s, err := columnar.NewSchema(cols...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// randomColumns is the schema of the random tests: of every kind one column that
// can be null (with n at the end) and two that cannot.
var randomColumns = []string{
	"i int64", "j int64", "im int64|null", "f float64", "g float64", "fn float64|null",
	"s string", "u string", "sn string|null", "b bool", "c bool", "bn bool|null",
	"at timestamp(us)", "to timestamp(us)", "atn timestamp(us)|null",
	"y bytes", "yn bytes|null", "p json", "pn json|null",
	"m decimal(2)", "q decimal(4)", "mn decimal(2)|null", "w decimal(0)",
}

var (
	someInts   = []int64{0, 1, -1, 2, 7, 60, 1e6, math.MaxInt64, math.MinInt64, 1 << 53, 1<<53 + 1, -1 << 53, 1 << 32, 3037000500}
	someFloats = []float64{0, 1, -1, 1.5, -2.5, 7, 1e6, 1e300, -1e300, 1 << 53, 1 << 63, -1 << 63, math.Inf(1), math.Inf(-1), math.NaN(), math.Copysign(0, -1), 5e-324}
	someTexts  = []string{"", "a", "b", "ab", "abc", "ABC", "héllo", "x=1,y=2", "a,b,c", "12", "-7", "1.5", "true", "2026-01-02T03:04:05Z", "12345678", "123456789", " pad ", "日本語", "Dec 10 06:55:46", "longer than eight bytes"}
	someJSON   = []string{`{"a": 1, "b": "x", "c": [1, 2, 3]}`, `{"a": "12", "b": null}`, `{"a": 1.5, "c": []}`, `[1, "a", null, {"a": 2}]`, `"text"`, `12`, `true`, `{"a": {"b": {"c": 9007199254740993}}}`, ` { "a\u0062" : "\ud83d\ude00" } `, `{"a": true, "c": ["a", "b"]}`}
)

// data makes arrays of random values.
type data struct {
	r    *rand.Rand
	tame bool // no extremes and no nulls
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.Intn(len(from))] }

func (d *data) int() int64 {
	switch {
	case d.tame:
		return int64(d.r.Intn(41) - 20)
	case d.r.Intn(3) == 0:
		return pick(d.r, someInts)
	}
	return int64(d.r.Intn(21) - 10)
}

func (d *data) float() float64 {
	switch {
	case d.tame:
		return float64(d.r.Intn(401)-200) / 8
	case d.r.Intn(3) == 0:
		return pick(d.r, someFloats)
	}
	return d.r.NormFloat64() * 10
}

// units returns an unscaled decimal.
func (d *data) units() int64 {
	if v := d.int(); columnar.IsDecimal(v) && d.r.Intn(3) > 0 {
		return v * pick(d.r, []int64{1, 10, 50, 100, 125, 5000})
	}
	return (d.r.Int63n(2*columnar.MaxDecimal+1) - columnar.MaxDecimal) >> (d.r.Intn(4) * d.r.Intn(20))
}

func (d *data) text() string {
	if d.r.Intn(4) > 0 {
		return pick(d.r, someTexts)
	}
	b := make([]byte, d.r.Intn(12))
	for i := range b {
		b[i] = "abc ,=1A"[d.r.Intn(8)]
	}
	return string(b)
}

func (d *data) time() int64 {
	if !d.tame && d.r.Intn(10) == 0 {
		return pick(d.r, someInts)
	}
	return d.r.Int63n(4e15) - 1e15
}

// array returns a column of n random values; pad rows stand before it in the buffers, so
// that offsets into bitmaps are tried.
func (d *data) array(t columnar.Type, n int) arrow.Array {
	pad := 0
	if d.r.Intn(3) == 0 {
		pad = 1 + d.r.Intn(9)
	}
	if t.Kind == columnar.List {
		return array.NewSlice(d.lists(t, n+pad), int64(pad), int64(n+pad))
	}
	b := array.NewBuilder(memory.DefaultAllocator, t.Arrow())
	defer b.Release()
	for range n + pad {
		if t.Nullable && !d.tame && d.r.Intn(4) == 0 {
			b.AppendNull()
			continue
		}
		switch b := b.(type) {
		case *array.BooleanBuilder:
			b.Append(d.r.Intn(2) == 0)
		case *array.Int64Builder:
			b.Append(d.int())
		case *array.Float64Builder:
			b.Append(d.float())
		case *array.Decimal64Builder:
			b.Append(decimal.Decimal64(min(max(d.units(), -columnar.MaxDecimal), columnar.MaxDecimal)))
		case *array.TimestampBuilder:
			b.Append(arrow.Timestamp(d.time()))
		case *array.StringBuilder:
			if t.Kind == columnar.JSON {
				b.Append(pick(d.r, someJSON))
			} else {
				b.Append(d.text())
			}
		case *array.BinaryBuilder:
			b.AppendString(d.text() + pick(d.r, []string{"", "\xff"}))
		}
	}
	return array.NewSlice(b.NewArray(), int64(pad), int64(n+pad))
}

// lists returns n lists of up to four elements.
func (d *data) lists(t columnar.Type, n int) arrow.Array {
	var columns []arrow.Array
	for _, c := range t.Elem.Columns {
		columns = append(columns, d.array(c.Type, 4*n))
	}
	b := columnar.NewBuffer(t, n)
	for i := range n {
		if !d.tame && d.r.Intn(6) == 0 {
			b.AppendNull()
			continue
		}
		for j := range d.r.Intn(5) {
			for k, c := range columns {
				b.Elems[k].AppendFrom(c, 4*i+j)
			}
		}
		b.AppendList()
	}
	return b.Array()
}

// batch returns a random batch with a random selection.
func (d *data) batch(s *columnar.Schema, rows int) *columnar.Batch {
	b := &columnar.Batch{Schema: s, Rows: rows}
	for _, c := range s.Columns {
		b.Cols = append(b.Cols, d.array(c.Type, rows))
	}
	switch d.r.Intn(4) {
	case 0:
		b.Sel = []int32{}
		for i := range rows {
			if d.r.Intn(5) == 0 {
				b.Sel = append(b.Sel, int32(i))
			}
		}
	case 1:
		b.Sel = []int32{}
		for i := range rows {
			if d.r.Intn(5) > 0 {
				b.Sel = append(b.Sel, int32(i))
			}
		}
	}
	return b
}

// cellText returns row i of an array as an expression would write it.
func cellText(arr arrow.Array, t columnar.Type, i int) string {
	if arr.IsNull(i) {
		return "nil"
	}
	switch a := arr.(type) {
	case *array.Boolean:
		return fmt.Sprint(a.Value(i))
	case *array.Int64:
		return fmt.Sprint(a.Value(i))
	case *array.Float64:
		b, _ := appendFloat(nil, a.Value(i))
		if s := string(b); !strings.ContainsAny(s, ".eNI") {
			return s + ".0"
		}
		return string(b)
	case *array.Decimal64:
		return fmt.Sprintf("decimal(%s, %d)", columnar.AppendDecimal(nil, int64(a.Value(i)), t.Scale), t.Scale)
	case *array.Date64:
		return fmt.Sprintf("date(%q)", a.ValueStr(i))
	case *array.Timestamp:
		b, _ := appendTimestamp(nil, int64(a.Value(i)))
		return fmt.Sprintf("timestamp(%q)", b)
	case *array.String:
		if t.Kind == columnar.JSON {
			return fmt.Sprintf("fromJSON(%q)", a.Value(i))
		}
		return fmt.Sprintf("%q", a.Value(i))
	case *array.Binary:
		return fmt.Sprintf("b%q", a.Value(i))
	case *array.List:
		var elems []string
		columns := columnar.Elements(a)
		for e, to := a.ValueOffsets(i); e < to; e++ {
			var members []string
			for k, c := range t.Elem.Columns {
				members = append(members, strings.TrimPrefix(c.Name+": ", ": ")+cellText(columns[k], c.Type, int(e)))
			}
			if elems = append(elems, strings.Join(members, ", ")); !t.Elem.Plain() {
				elems[len(elems)-1] = "{" + elems[len(elems)-1] + "}"
			}
		}
		if t.Map != nil {
			return "map[" + strings.Join(elems, ", ") + "]"
		}
		return "[" + strings.Join(elems, ", ") + "]"
	}
	return fmt.Sprintf("%T", arr)
}

// results returns the values and faults of a program by row of b.Sel, as text.
func results(t testing.TB, p *Program, e *Eval, b *columnar.Batch, mode Mode) map[int32]string {
	t.Helper()
	arr, errs, err := e.run(b, mode)
	if err != nil {
		t.Fatalf("%s: %v", p.text, err)
	}
	if arr.Len() < b.Rows {
		t.Fatalf("%s: %d values for %d rows", p.text, arr.Len(), b.Rows)
	}
	out := map[int32]string{}
	for _, i := range e.rows(b.Sel) {
		if err := errs.Get(i); err != nil {
			out[i] = "!" + err.Error()
		} else {
			out[i] = cellText(arr, p.typ, int(i))
		}
	}
	checkPools(t, p, e)
	if errs.Len() > 0 && !p.MayFail() {
		t.Fatalf("%s: failed, though it may not: %v", p.text, errs.List[0].Err)
	}
	for k, re := range errs.list() {
		if _, selected := out[re.Row]; !selected {
			t.Fatalf("%s: row %d is not selected but has an error: %v", p.text, re.Row, re.Err)
		}
		if k > 0 && errs.List[k-1].Row >= re.Row {
			t.Fatalf("%s: errors are out of order", p.text)
		}
	}
	return out
}

// checkPools finds memory that was given back twice, or given back while the last
// result still refers to it, and lists all scratch memory.
func checkPools(t testing.TB, p *Program, e *Eval) map[any]bool {
	t.Helper()
	seen := map[any]bool{}
	once := func(first any) {
		if seen[first] {
			t.Fatalf("%s: scratch memory was released twice", p.text)
		}
		seen[first] = true
	}
	note(once, append(e.ints.free, e.out.lent.ints))
	note(once, append(e.floats.free, e.out.lent.floats))
	note(once, append(e.bytes.free, e.failed))
	note(once, e.texts.free)
	note(once, e.sels.free)
	note(once, e.heldSels)
	for _, v := range e.held {
		if v.own&ownValues != 0 && !sharesValues(&v, &e.out.lent) {
			note(once, [][]int64{v.ints})
			note(once, [][]float64{v.floats})
			note(once, [][]uint8{v.tri})
			note(once, [][]string{v.text})
		}
		if v.own&ownNulls != 0 {
			note(once, [][]uint8{v.nulls})
		}
	}
	for _, c := range e.cols {
		if c.own&ownValues != 0 {
			note(once, [][]uint8{c.tri})
		}
		if c.own&ownNulls != 0 {
			note(once, [][]uint8{c.nulls})
		}
	}
	return seen
}

// checkLeaks runs a batch until a call makes no scratch memory. With closures that takes several, since
// the pools then hand out slices of different sizes.
func checkLeaks(t testing.TB, p *Program, b *columnar.Batch) {
	t.Helper()
	e := p.New()
	for call := range 20 {
		before := checkPools(t, p, e)
		if _, _, err := e.run(b, p.mode); err != nil {
			t.Fatal(err)
		}
		after := checkPools(t, p, e)
		if maps.DeleteFunc(after, func(first any, _ bool) bool { return before[first] }); call >= 2 && len(after) == 0 {
			return
		}
	}
	t.Fatalf("%s: scratch memory is lost in every call", p.text)
}

func note[T any](once func(any), slices [][]T) {
	for _, s := range slices {
		if cap(s) > 0 {
			once(&s[:1][0])
		}
	}
}

func (r *RowErrors) list() []RowError {
	if r == nil {
		return nil
	}
	return r.List
}

// checkModes evaluates a program as columns and row by row and compares.
func checkModes(t testing.TB, p *Program, e *Eval, b *columnar.Batch) {
	t.Helper()
	if p.Mode() != Columns {
		return
	}
	byRow := results(t, p, e, b, Rows)
	byColumn := results(t, p, e, b, Columns)
	for i, want := range byRow {
		if got := byColumn[i]; got != want {
			t.Fatalf("%s\nrow %d %s\ncolumns: %s\nrows:    %s", p.text, i, rowText(b, i), got, want)
		}
		if want == "nil" && !p.Type().Nullable {
			t.Fatalf("%s: null at row %d %s, but the type is %s", p.text, i, rowText(b, i), p.Type())
		}
	}
	if p.Type().Kind != columnar.Bool {
		return
	}
	for _, mode := range []Mode{Columns, Rows} {
		sel, errs, err := e.runFilter(b, nil, mode)
		if err != nil {
			t.Fatal(err)
		}
		k := 0
		for _, i := range e.rows(b.Sel) {
			kept := k < len(sel) && sel[k] == i
			k += b2i(kept)
			if kept != (byRow[i] == "true") {
				t.Fatalf("%s\nfilter by %s: row %d %s kept %v, value %s", p.text, mode, i, rowText(b, i), kept, byRow[i])
			}
			if err := errs.Get(i); (err != nil) != strings.HasPrefix(byRow[i], "!") || err != nil && "!"+err.Error() != byRow[i] {
				t.Fatalf("%s\nfilter by %s: row %d error %v, value %s", p.text, mode, i, err, byRow[i])
			}
		}
		if k != len(sel) {
			t.Fatalf("%s: the filter kept rows that are not selected", p.text)
		}
	}
}

func rowText(b *columnar.Batch, i int32) string {
	var out []string
	for k, c := range b.Schema.Columns {
		out = append(out, c.Name+"="+cellText(b.Cols[k], c.Type, int(i)))
	}
	return strings.Join(out, " ")
}
