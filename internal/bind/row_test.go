package bind

import (
	"math"
	"reflect"
	"strings"
	"testing"
	"time"
)

type line struct {
	SKU   string
	Price Decimal `millrace:"unit_price,scale=3"`
	Tags  []string
}

type stamps struct{ At time.Time }

type order struct {
	OrderID int32
	stamps
	Paid     bool
	Weight   float32
	Note     *string
	Count    *uint16
	Raw      []byte
	Extra    JSON
	Customer struct{ HTTPStatus int8 }
	Lines    []line
	Grid     [][]int
	Rates    map[string]Decimal `millrace:",scale=1"`
	Visits   map[string]stamps
	Skipped  func() `millrace:"-"`
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want %q", err, text)
	}
}

// convert writes v as a row, and reads that as a To.
func convert[To, From any](v From) (got To, err error) {
	from := must(Of[From]())
	w := from.Writer()
	if err := w.Append(&v); err != nil {
		return got, err
	}
	m, err := must(Of[To]()).Match(from.Schema())
	if err != nil {
		return got, err
	}
	r := m.Reader()
	r.Reset(w.Arrays())
	return got, r.Read(0, &got)
}

func second[T any](_ T, err error) error { return err }

func TestRowsSurviveTheirColumns(t *testing.T) {
	const schema = "{order_id: int64, at: timestamp(us), paid: bool, weight: float64, note: string|null, count: int64|null, raw: bytes, extra: json, " +
		"customer: {http_status: int64}, lines: [{sku: string, unit_price: decimal(3), tags: [string]}], grid: [[int64]], " +
		`rates: {"*": decimal(1)}, visits: {"*": {at: timestamp(us)}}}`
	if got := must(Of[order]()).Schema().String(); got != schema {
		t.Errorf("the schema is %s", got)
	}
	want := order{OrderID: -7, stamps: stamps{time.UnixMicro(-1).UTC()}, Paid: true, Weight: 1.5, Count: new(uint16(65535)), Raw: []byte{0xff},
		Extra: JSON(`{"a":1}`), Lines: []line{{"a", Decimal{1150, 3}, []string{"x", "é"}}, {"b", Decimal{-1, 3}, []string{}}}, Grid: [][]int{{1}, {}, {2, 3}}}
	want.Rates, want.Visits = map[string]Decimal{"c": {1, 1}, "a": {2, 1}, "b": {3, 1}}, map[string]stamps{"": want.stamps}
	want.Customer.HTTPStatus = -128
	if got, err := convert[order](want); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestNumbersWiden(t *testing.T) {
	if got := must(convert[float64](Decimal{25, 1})); got != 2.5 {
		t.Errorf("a decimal is %v", got)
	}
	if got := must(convert[float64](3)); got != 3 {
		t.Errorf("an integer is %v", got)
	}
	if got := must(convert[Decimal](3)); got.String() != "3" {
		t.Errorf("an integer is the decimal %v", got)
	}
}

func TestFloat32KeepsItsExtremes(t *testing.T) {
	for _, v := range []float64{math.Inf(-1), math.MaxFloat32} {
		if got := must(convert[float32](v)); float64(got) != v {
			t.Errorf("%v is %v", v, got)
		}
	}
}

func TestErrorsNameTheField(t *testing.T) {
	type tree struct{ Children []tree }
	type counted struct{ Count int }
	for text, err := range map[string]error{
		"field Inner.C: the type chan int":    second(Of[struct{ Inner struct{ C chan int } }]()),
		"contains itself":                     second(Of[tree]()),
		"field P: the type *bind.line":        second(Of[struct{ P **line }]()),
		"no exported field":                   second(Of[struct{ n int }]()),
		"ID and Id are both named id":         second(Of[struct{ ID, Id int }]()),
		`counted.Count needs a column "coun`:  second(convert[counted](struct{ Cont int }{})),
		`"count" is string`:                   second(convert[counted](struct{ Count string }{})),
		`"count" is null`:                     second(convert[counted](struct{ Count *int }{})),
		"is 256, which does not fit":          second(convert[uint8](256)),
		"is -1, which does not fit":           second(convert[[]uint64]([]int{-1})),
		"does not fit int64":                  second(convert[int](uint64(math.MaxUint64))),
		"-0.00000000000000000001 does not":    second(convert[Decimal](Decimal{-1, 20})),
		"which has at most 18 digits":         second(convert[Decimal](Decimal{1e17, 0})),
		"`millrace:\",scale=3\"`":             second(convert[Decimal](Decimal{10010, 4})),
		"is 1e+39, which does not fit":        second(convert[float32](1e39)),
		"is null, which does not fit Go's []": second(convert[[]byte]((*[]byte)(nil))),
		"1.001 does not fit decimal(2)":       second(convert[Decimal](Decimal{1001, 3})),
		"strings as keys":                     second(Of[map[int]int]()),
		"not UTF-8":                           second(convert[string]("\xff")),
		"not JSON":                            second(convert[JSON](JSON("{"))),
		"the year 10000":                      second(convert[time.Time](time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC))),
	} {
		wantError(t, err, text)
	}
}

func TestAFailedRowLeavesNothing(t *testing.T) {
	row := must(Of[order]())
	good := order{Lines: []line{{SKU: "a", Tags: []string{"x"}}}}
	bad := order{Lines: []line{{SKU: "b", Tags: []string{"y"}}, {SKU: "c", Tags: []string{"z", "\xff"}}}}
	with, without := row.Writer(), row.Writer()
	wantError(t, with.Append(&bad), "field order.Lines.Tags")
	if with.Append(&good) != nil || without.Append(&good) != nil {
		t.Fatal("a good row failed")
	}
	for i, got := range with.Arrays() {
		if want := without.Arrays()[i]; got.String() != want.String() {
			t.Errorf("column %d is %v, want %v", i, got, want)
		}
	}
}

func TestFixedSizeFieldsAllocateNothing(t *testing.T) {
	type fixed struct {
		N  int
		F  *float64
		At time.Time
		D  Decimal
	}
	row := must(Of[fixed]())
	source, w, r := row.Writer(), row.Writer(), must(row.Match(row.Schema())).Reader()
	if err := source.Append(&fixed{F: new(1.5)}); err != nil {
		t.Fatal(err)
	}
	r.Reset(source.Arrays())
	state, stored := must(StateOf[line]()), make([]byte, 0, 100)
	var v fixed
	var l line
	allocations := testing.AllocsPerRun(1000, func() {
		w.Reset()
		if r.Read(0, &v) != nil || w.Append(&v) != nil || state.Decode(must(state.Append(stored, &l)), &l) != nil {
			t.Error("a row failed")
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations per row", allocations)
	}
}

func TestSnakeCase(t *testing.T) {
	for name, want := range map[string]string{"ID": "id", "UserID": "user_id", "HTTPStatus": "http_status", "URLs": "urls", "P99": "p99", "Already_Split": "already_split"} {
		if got := snakeCase(name); got != want {
			t.Errorf("%s becomes %s", name, got)
		}
	}
}
