package exchange

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// wireSchema has a column of every kind.
var wireSchema = func() *columnar.Schema {
	var columns []columnar.Column
	for i, text := range []string{"bool", "int64", "float64", "decimal(2)", "string", "bytes", "timestamp", "json", "[string]", "[{a: bool, b: [int64]}]"} {
		t, err := columnar.ParseType(text)
		if err != nil {
			panic(err)
		}
		columns = append(columns, columnar.Column{Name: fmt.Sprint("c", i), Type: t})
	}
	s, _ := columnar.NewSchema(columns...)
	return s
}()

func anyInt(rng *rand.Rand) int64 {
	return []int64{columnar.MinTime, columnar.MaxTime, 0, -1, rng.Int64N(1000), 1 << 50, int64(rng.Uint64())}[rng.IntN(7)]
}

func appendAny(rng *rand.Rand, c *columnar.Buffer, nulls bool) {
	if nulls && rng.IntN(4) == 0 {
		c.AppendNull()
		return
	}
	switch c.Type.Kind {
	case columnar.Bool:
		c.AppendBool(rng.IntN(2) == 0)
	case columnar.Int64, columnar.Timestamp, columnar.Decimal:
		c.AppendInt64(anyInt(rng))
	case columnar.Float64:
		c.AppendFloat64(math.Float64frombits(uint64(anyInt(rng))))
	case columnar.List:
		for range rng.IntN(3) {
			for _, e := range c.Elems {
				appendAny(rng, e, nulls)
			}
		}
		c.AppendList()
	default:
		c.AppendString(strings.Repeat(fmt.Sprint(rng.IntN(100)), rng.IntN(1+rng.IntN(80))))
	}
}

// maybe returns n values, or nil.
func maybe[T any](rng *rand.Rand, n int, value func() T) []T {
	if rng.IntN(3) == 0 {
		return nil
	}
	values := make([]T, n)
	for i := range values {
		values[i] = value()
	}
	return values
}

// anyMessage returns the arguments of a random call of Append.
func anyMessage(rng *rand.Rand) (b *columnar.Batch, rows []int32, what Carry) {
	n := 1 + rng.IntN(40)
	flip, number := func() bool { return rng.IntN(2) == 0 }, func() int64 { return anyInt(rng) }
	b = &columnar.Batch{Schema: wireSchema, Rows: n, EventTime: maybe(rng, n, number), Before: maybe(rng, n, number), Back: maybe(rng, n, flip), Traces: &columnar.Traces{}}
	for _, c := range wireSchema.Columns {
		values, nulls := columnar.NewBuffer(c.Type, n), flip()
		for range n {
			appendAny(rng, values, nulls)
		}
		b.Cols = append(b.Cols, values.Array())
	}
	b.Cols[rng.IntN(len(b.Cols))] = nil
	if offsets := maybe(rng, n, number); offsets != nil {
		origins := []columnar.Origin{{}, columnar.NewOrigin("", 0), columnar.NewOrigin("a", -1), columnar.NewOrigin("a", 7), columnar.NewOrigin("b", 7)}
		b.Pos = &columnar.Positions{
			Source: "clicks", Split: fmt.Sprint("clicks/", rng.IntN(9)), Partition: int32(number()), Reading: number(), Offset: offsets, Overtaken: rng.IntN(2) == 0,
			From: maybe(rng, n, func() columnar.Origin { return origins[rng.IntN(len(origins))] }),
		}
	}
	rows = []int32{}
	for i := range int32(n) {
		if flip() {
			rows = append(rows, i)
		}
		if rng.IntN(20) == 0 {
			b.Unchanged = append(b.Unchanged, columnar.Cell{Row: i, Column: 1}, columnar.Cell{Row: i, Column: 4})
		}
		if rng.IntN(20) == 0 {
			b.Traces.Add(int(i), fmt.Append(nil, "trace ", i))
		}
	}
	share := rng.IntN(4)
	return b, rows, Carry{Columns: maybe(rng, len(b.Cols), func() bool { return rng.IntN(3) < share }), Positions: flip(), Before: flip()}
}

// describeRow returns everything that a receiver can know of a row.
func describeRow(b *columnar.Batch, i int32, what Carry) string {
	var text []byte
	for c, values := range b.Cols {
		if what.column(b, c) {
			one := columnar.NewBuffer(b.Schema.Columns[c].Type, 1)
			one.AppendFrom(values, int(i))
			text = fmt.Appendf(text, "c%d=%x ", c, one.Encode(nil, []int32{0}))
		}
	}
	if b.EventTime != nil {
		text = fmt.Appendf(text, "at=%d ", b.EventTime[i])
	}
	if b.Before != nil && what.Before {
		text = fmt.Appendf(text, "before=%d ", b.Before[i])
	}
	if b.Back != nil {
		text = fmt.Appendf(text, "back=%t ", b.Back[i])
	}
	for _, cell := range b.Unchanged.Of(i) {
		text = fmt.Appendf(text, "unchanged=%d ", cell.Column)
	}
	if p := b.Pos; p != nil && what.Positions {
		o := p.Origins().At(i)
		text = fmt.Appendln(text, p.Source, p.Split, p.Partition, p.Reading, p.Overtaken, p.Offset[i], p.From != nil, o.Source(), o.Partition(), o.Rank())
	}
	return fmt.Sprintf("%s trace=%q", text, b.Traces.At(i))
}

var everything = Carry{Positions: true, Before: true}

func TestDecodedRowsEqualEncodedRows(t *testing.T) {
	var e Encoder
	d := NewDecoder(wireSchema)
	for seed := range testseed.Range(testseed.Size(300, 1500)) {
		b, rows, what := anyMessage(rand.New(rand.NewPCG(seed, 0)))
		message := e.Append([]byte("head"), b, rows, what)
		got, err := d.Decode(message[len("head"):])
		if err != nil || got.Rows != len(rows) || got.Sel != nil || got.Keys != nil {
			t.Fatalf("seed %d: %d rows became %+v, %v", seed, len(rows), got, err)
		}
		clear(message)
		for j, i := range rows {
			if got, want := describeRow(got, int32(j), everything), describeRow(b, i, what); got != want {
				t.Fatalf("seed %d, row %d:\n got %s\nwant %s", seed, i, got, want)
			}
		}
	}
}

// Workers of different builds exchange these bytes. Changing them needs a new exchange format.
func TestTheEncodingOfRowsIsStable(t *testing.T) {
	b := testBatch(testRow{"a", 1, 1000}, testRow{"bc", 2, 999})
	b.Before, b.Back, b.Unchanged, b.Traces = []int64{-1, 5}, []bool{false, true}, columnar.Cells{{Row: 1, Column: 2}}, &columnar.Traces{}
	b.Pos = &columnar.Positions{Source: "s", Split: "t/3", Partition: 3, Reading: 4, Offset: []int64{7, 8}, From: []columnar.Origin{columnar.NewOrigin("o", 9), {}}}
	b.Traces.Add(1, []byte("x"))
	got := new(Encoder).Append(nil, b, []int32{0, 1}, Carry{Columns: []bool{true, false, false}, Positions: true, Before: true})
	want := "\x02\x03\x7f" + "\x01" + "\x00\x01\x02abc" + "\xd0\x0f\x01" + "\x01\x0c" + "\x02" + "\x01\x01\x02" +
		"\x01s\x03t/3\x03\x04\x0e\x02" + "\x01\x01o\x09\x00" + "\x00\x01x"
	if string(got) != want {
		t.Errorf("\n got %q\nwant %q", got, want)
	}
}

// checkDecode requires that message is rejected, or else yields rows that can be read and sent on.
func checkDecode(t *testing.T, d *Decoder, message []byte) {
	b, err := d.Decode(message)
	if err != nil {
		if !errors.Is(err, errDamaged) {
			t.Fatalf("%x: %v", message, err)
		}
		return
	}
	if b.Rows > 8*len(message) {
		t.Fatalf("%x has %d rows", message, b.Rows)
	}
	rows := slices.AppendSeq([]int32{}, b.Selected())
	first := new(Encoder).Append(nil, b, rows, everything)
	if b, err = d.Decode(first); err != nil || !bytes.Equal(first, new(Encoder).Append(nil, b, rows, everything)) {
		t.Fatalf("%x does not survive a second hop: %v", message, err)
	}
}

func encodeAny(rng *rand.Rand) []byte {
	b, rows, what := anyMessage(rng)
	return new(Encoder).Append(nil, b, rows, what)
}

func FuzzDecode(f *testing.F) {
	for seed := range uint64(8) {
		f.Add(encodeAny(rand.New(rand.NewPCG(seed, 0))))
	}
	f.Fuzz(func(t *testing.T, message []byte) { checkDecode(t, NewDecoder(wireSchema), message) })
}

func TestDamagedRowsAreRejectedOrHarmless(t *testing.T) {
	d := NewDecoder(wireSchema)
	for seed := range testseed.Range(testseed.Size(100, 600)) {
		rng := rand.New(rand.NewPCG(seed, 0))
		message := encodeAny(rng)
		for range 30 {
			at := rng.IntN(len(message))
			if _, err := d.Decode(message[:at]); err == nil {
				t.Fatalf("seed %d: %d of %d bytes were accepted", seed, at, len(message))
			}
			changed := slices.Clone(message)
			changed[at] = byte(rng.Uint32())
			checkDecode(t, d, changed)
			checkDecode(t, d, slices.Concat(message[:at], []byte{0xff, 0xff, 0xff, 0xff, 0x07}, message[at+1:]))
		}
		if _, err := d.Decode(append(message, 0)); err == nil {
			t.Fatalf("seed %d: an extra byte was accepted", seed)
		}
		if _, err := NewDecoder(testSchema).Decode(message); err == nil {
			t.Fatalf("seed %d: another schema was accepted", seed)
		}
	}
}

// windowInput returns every other row of a batch for a windowed sum over 10 000 keys.
func windowInput(n int) (b *columnar.Batch, rows []int32, what Carry) {
	rng, events := rand.New(rand.NewPCG(1, 1)), make([]testRow, 2*n)
	for i := range events {
		events[i] = testRow{fmt.Sprint("user-", rng.IntN(10_000)), rng.Int64N(1000), 1<<50 + 1000*int64(i+rng.IntN(100))}
	}
	b = testBatch(events...)
	b.Pos.Source, b.Pos.Split = "clicks", "clicks/0"
	for i := range int32(n) {
		rows, b.Pos.Offset[2*i] = append(rows, 2*i), int64(2*i)
	}
	return b, rows, Carry{Columns: []bool{true, true, false}, Positions: true}
}

func TestTheWireIsSmallAndAllocatesOnlyArrowHeaders(t *testing.T) {
	b, rows, what := windowInput(2048)
	e, d := new(Encoder), NewDecoder(testSchema)
	message := e.Append(nil, b, rows, what)
	if len(message) > 23*len(rows) {
		t.Errorf("%d rows take %d bytes", len(rows), len(message))
	}
	if n := testing.AllocsPerRun(10, func() { message = e.Append(message[:0], b, rows, what) }); n > 0 {
		t.Errorf("encoding allocates %v times", n)
	}
	decoding := testing.AllocsPerRun(10, func() { _, err := d.Decode(message); must(t, err) })
	if headers := testing.AllocsPerRun(10, func() { b.Cols[0], b.Cols[1] = d.cols[0].Array(), d.cols[1].Array() }); decoding > headers {
		t.Errorf("decoding allocates %v times, %v of them for Arrow's headers", decoding, headers)
	}
}

func BenchmarkWire(b *testing.B) {
	batch, rows, what := windowInput(2048)
	e, d := new(Encoder), NewDecoder(testSchema)
	message := e.Append(nil, batch, rows, what)
	run := func(name string, step func()) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				step()
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*len(rows)), "ns/row")
			b.ReportMetric(float64(len(message))/float64(len(rows)), "B/row")
		})
	}
	run("encode", func() { message = e.Append(message[:0], batch, rows, what) })
	run("decode", func() {
		if _, err := d.Decode(message); err != nil {
			b.Fatal(err)
		}
	})
}
