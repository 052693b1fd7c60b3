package expr

import (
	"errors"
	"fmt"
	"math/rand"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/millrace/millrace/internal/bind"
)

// register adds functions for the length of a test, which must not be parallel.
func register(t testing.TB, functions map[string]any) {
	t.Cleanup(func() { own.byName = nil })
	for name, fn := range functions {
		if err := Register(name, "", fn); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
}

type line struct {
	SKU   string
	Qty   int8
	Note  *string
	Extra bind.JSON
}

type brokenError struct{ text *string }

func (e brokenError) Error() string { return *e.text }

var ownSamples = map[string]any{
	"is_private": func(ip string) (bool, error) {
		addr, err := netip.ParseAddr(ip)
		return addr.IsPrivate(), err
	},
	"seven":  func() int { return 7 },
	"five":   func(a int8, b float32, c string, d bool, e []byte) string { return fmt.Sprint(a, b, c, d, e) },
	"hypot2": func(x, y float64) float64 { return x*x + y*y },
	"next": func(n *int) *int {
		if n == nil {
			return new(0)
		} else if *n < 0 {
			return nil
		}
		return new(*n + 1)
	},
	"later":  func(t time.Time, days int) time.Time { return t.AddDate(0, 0, days) },
	"tenth":  func(d bind.Decimal) bind.Decimal { return bind.Decimal{Units: d.Units, Scale: d.Scale + 1} },
	"raw":    func(j bind.JSON) string { return string(j) },
	"cooked": func(s string) bind.JSON { return bind.JSON(s) },
	"words":  strings.Fields,
	"total": func(xs []float64) (sum float64) {
		for _, x := range xs {
			sum += x
		}
		return sum
	},
	"missing":  func(xs *[]int) bool { return xs == nil },
	"reversed": func(lines []line) []line { slices.Reverse(lines); return lines },
	"halves":   func(s string) (out struct{ Head, Tail string }) { out.Head, out.Tail = s[:1], s[1:]; return out },
	"huge":     func(n int) uint64 { return 1 << n },
	"long":     func(n int) string { return strings.Repeat("x", n) },
	"broken":   func() (int, error) { return 0, brokenError{} },
	"reduce":   func(a, b, c, d int) int { return a + b + c + d }, // the parser knows it with a closure
	"sha256":   func(string) string { return "mine" },
}

func TestOwnFunctions(t *testing.T) {
	register(t, ownSamples)
	runSemantics(t, "testdata/own.txt", Options{})
}

func TestOwnFunctionsTakePointersAndMarshalers(t *testing.T) {
	type place struct{ City string }
	type host struct {
		Addr  netip.Addr
		Place *place
		Port  *wrapperspb.Int32Value
	}
	register(t, map[string]any{
		"same":  func(h *host) *host { return h },
		"each":  func(hosts map[string][]*host) map[string][]*host { return hosts },
		"show":  func(h *host) string { return fmt.Sprint(h.Addr.Next(), h.Place, h.Port.GetValue()) },
		"given": func(n *wrapperspb.Int32Value) bool { return n != nil },
	})
	runSemantics(t, "testdata/owntypes.txt", Options{})
}

func TestOwnFunctionsAreListed(t *testing.T) {
	register(t, ownSamples)
	var got []string
	for _, f := range Functions() {
		if slices.Contains([]string{"next", "reversed", "sha256"}, f.Name) {
			got = append(got, f.Signatures...)
		}
	}
	lines := "[{sku: string, qty: int64, note: string|null, extra: json}]"
	if want := []string{"next(int64|null) int64|null", "reversed(" + lines + ") " + lines, "sha256(string) string"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRegisterRefuses(t *testing.T) {
	fine := func() int { return 0 }
	register(t, map[string]any{"taken": fine})
	type bad struct{ Queue chan int }
	for _, c := range []struct {
		name string
		fn   any
		want string
	}{
		{"taken", fine, "twice"}, {"lower", fine, "built-in"},
		{"", fine, "cannot call"}, {"a-b", fine, "cannot call"}, {"a.b", fine, "cannot call"}, {"in", fine, "cannot call"}, {"nil", fine, "cannot call"}, {" f", fine, "cannot call"},
		{"f", nil, "nil is not a function"}, {"f", 7, "not a function"}, {"f", (func() int)(nil), "not a function"},
		{"f", func() {}, "must return"}, {"f", func() error { return nil }, "must return"}, {"f", func() (int, bool) { return 0, false }, "must return"},
		{"f", func(...int) int { return 0 }, "variadic"},
		{"f", func(int, []bad) int { return 0 }, "parameter 2: field Queue"}, {"f", func() any { return 0 }, "result: the type interface {}"},
	} {
		if err := Register(c.name, "", c.fn); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q, %T: %v, want %q", c.name, c.fn, err, c.want)
		}
	}
}

func TestOwnFunctionsDoNotRunAtLoad(t *testing.T) {
	register(t, map[string]any{"f": func(int) (int, error) { t.Error("called"); return 0, errors.ErrUnsupported }})
	if _, err := compile("f(1) + (try(f(2)) ?? 0) + sum([1], f(3))", emptySchema, Options{}); err != nil {
		t.Error(err)
	}
}

func TestOwnFunctionsMayKeepTheirArguments(t *testing.T) {
	var texts []string
	var numbers []*int
	register(t, map[string]any{"keep": func(s string, n *int) bool { texts, numbers = append(texts, s), append(numbers, n); return true }})
	p, _ := compile("keep(upper(s), n)", mustSchema(t, "s string", "n int64"), Options{})
	e := p.New()
	for _, rows := range [][]string{{`s string  "a"`, "n int64  1"}, {`s string  "b"`, "n int64  2"}} {
		results(t, p, e, table(t, rows), Columns)
	}
	if got := fmt.Sprint(texts, *numbers[0], *numbers[1]); got != "[A B] 1 2" {
		t.Errorf("kept %s", got)
	}
}

func TestOwnFunctionsDoNotAllocate(t *testing.T) {
	register(t, ownSamples)
	register(t, map[string]any{"same": func(n *int) *int { return n }})
	cells := map[string]string{"ip string": `"10.0.0.1"`, "n int64": "3", "d decimal(2)": "1.5", "at timestamp(us)": `timestamp("2026-01-02")`}
	for _, text := range []string{"is_private(ip)", "seven()", "hypot2(n, d)", "same(n)", "later(at, n)", "tenth(d)"} {
		if n := allocationsPerRow(t, text, cells); n > 0.1 {
			t.Errorf("%s allocates %.1f times a row", text, n)
		}
	}
}

func BenchmarkOwnCall(b *testing.B) {
	register(b, map[string]any{"compiled": func(x, y float64) float64 { return x + y }, "reflected": func(x, y float32) float32 { return x + y }})
	schema := mustSchema(b, "f float64", "g float64")
	batch := (&data{r: rand.New(rand.NewSource(1))}).batch(schema, 1000)
	batch.Sel = nil
	for _, name := range own.names() {
		p, _ := compile(name+"(f, g)", schema, Options{})
		e := p.New()
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, _, err := e.Run(batch); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*batch.Rows), "ns/row")
		})
	}
}
