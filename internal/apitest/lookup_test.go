package apitest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// services holds each test's function, by the shop of its rows.
var services sync.Map

type service func(ctx context.Context, cents int) (int, error)

type taxed struct{ Cents, Tax int }

func init() {
	millrace.Lookup("tax", func(ctx context.Context, s sale) (int, error) {
		serve, _ := services.Load(s.Shop)
		return serve.(service)(ctx, s.Cents)
	}, millrace.Doc("Asks the tax office."))
	millrace.Lookup("initial", func(_ context.Context, name *string) (out struct{ First struct{ Letter string } }, _ error) {
		if out.First.Letter = "?"; name != nil {
			out.First.Letter = (*name)[:1]
		}
		return out, nil
	})
}

func taxYAML(keys string) string {
	return `
pipeline: taxes
sources:
  orders: {app: {}, schema: {shop: string, cents: int64}}
operators:
  taxed: {from: orders, tax: {` + keys + `}}
sinks:
  out: {from: taxed, app: {}}
`
}

// The service never answers a whole batch in a row, so the rows arrive only if a repeated epoch keeps its answers.
func TestLookupWaitsOutAnOutage(t *testing.T) {
	t.Parallel()
	var calls atomic.Int64
	services.Store(t.Name(), service(func(_ context.Context, cents int) (int, error) {
		if calls.Add(1)%20 == 0 {
			return 0, errors.New("closed")
		}
		return 2 * cents, nil
	}))
	p := open(t, taxYAML("retry_for: 0s, cache_for: 0s, concurrency: 1"))
	rows, sales := listen[taxed](t, p, "out"), []sale(nil)
	for cents := range 32 {
		sales = append(sales, sale{t.Name(), cents})
	}
	start(t, p)
	succeeds(t, millrace.Send(t.Context(), p, "orders", sales...))
	for cents := range 32 {
		same(t, testwait.Receive(t, "a row", rows).Row, taxed{cents, 2 * cents})
	}
}

func TestStopLeavesUnansweredRowsToTheNextRun(t *testing.T) {
	testseed.Long(t) // it waits for the grace
	t.Parallel()
	asked, data := make(chan struct{}), millrace.Data(t.TempDir())
	services.Store(t.Name(), service(func(ctx context.Context, _ int) (int, error) {
		close(asked)
		<-ctx.Done()
		return 0, ctx.Err()
	}))
	p := open(t, taxYAML("timeout: 5m"), data)
	listen[taxed](t, p, "out")
	stop := start(t, p)
	succeeds(t, millrace.Send(t.Context(), p, "orders", sale{t.Name(), 1}))
	testwait.Receive(t, "the request", asked)
	stop()

	services.Store(t.Name(), service(func(context.Context, int) (int, error) { return 2, nil }))
	p = open(t, taxYAML("timeout: 5m"), data)
	rows := listen[taxed](t, p, "out")
	start(t, p)
	same(t, testwait.Receive(t, "a row", rows).Row, taxed{1, 2})
}

func TestLookupArguments(t *testing.T) {
	t.Parallel()
	services.Store("fixed", service(func(_ context.Context, cents int) (int, error) { return 100 / cents, nil }))
	got, err := millrace.Try[taxed](taxYAML(`with: {shop: '"fixed"', cents: 'cents > 0 ? cents + 1 : nil'}, not_found: drop`), sale{"a", 9}, sale{"b", 0})
	succeeds(t, err)
	same(t, got, []taxed{{9, 10}})
	_, err = millrace.Try[taxed](taxYAML(""), sale{"fixed", 0})
	failsWith(t, err, "panic at lookup_test.go:")
	failsWith(t, err, "runtime error: integer divide by zero")

	type letter struct{ Letter string }
	letters, err := millrace.Try[struct{ First letter }](strings.Replace(taxYAML(""), "tax: {}", `initial: 'cents > 0 ? shop : nil'`, 1), sale{"ab", 1}, sale{"cd", 0})
	succeeds(t, err)
	same(t, letters, []struct{ First letter }{{letter{"a"}}, {letter{"?"}}})
}

func TestCommandsKnowLookups(t *testing.T) {
	t.Parallel()
	for yaml, want := range map[string]string{
		taxYAML(""):                    "taxed makes the pipeline non-deterministic",
		taxYAML("with: {cents: shop}"): `column "cents" is string, which does not fit the int of sale.Cents`,
		taxYAML("with: {cent: 1}"):     "tax has no argument cent",
		strings.Replace(taxYAML(""), "shop: string, ", "", 1):                   `tax needs a column "shop"`,
		strings.Replace(taxYAML(""), "int64}", "int64}, table: {key: shop}", 1): "a lookup takes only streams",
	} {
		if out, _ := command(t, yaml, "lint", "-"); !strings.Contains(out, want) {
			t.Errorf("got %s\nwant %s", out, want)
		}
	}
	for _, args := range [][]string{{"list", "tax"}, {"schema"}} {
		if out, _ := command(t, "", args...); !strings.Contains(out, "Asks the tax office.") {
			t.Errorf("%s: %.300s", args, out)
		}
	}
}

func TestRegisteringALookupPanics(t *testing.T) {
	defer func() { failsWith(t, fmt.Errorf("%v", recover()), `millrace.Lookup("odd"): its result: field Done`) }()
	millrace.Lookup("odd", func(context.Context, int) (out struct{ Done chan int }, _ error) { return out, nil })
}

// measuring is a caller that fails on a batch of more rows than one call in flight allows.
type measuring struct{}

func init() {
	operators.Register(&operators.Spec{Name: "measuring", Plan: func(in operators.PlanInput) (*operators.Plan, error) {
		return &operators.Plan{Output: in.Inputs[0], Calls: 1, New: func() (operators.Operator, error) { return measuring{}, nil }}, nil
	}})
}

func (measuring) Process(_ int, b *columnar.Batch, out operators.Output) error {
	if b.Rows > 64 {
		return fmt.Errorf("a batch has %d rows", b.Rows)
	}
	return out.Emit(b)
}
func (measuring) Open(*operators.Context) error                      { return nil }
func (measuring) Timer(int32, []byte, int64, operators.Output) error { return nil }
func (measuring) Watermark(int64, operators.Output) error            { return nil }
func (measuring) Close() error                                       { return nil }

func TestBatchesBeforeCallsAreSmall(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "in.jsonl")
	succeeds(t, os.WriteFile(path, []byte(strings.Repeat("{\"cents\": 1}\n", 200)), 0o600))
	p := open(t, fmt.Sprintf(`
pipeline: small
sources:
  sent: {app: {}, schema: {cents: int64}}
  read: {file: %q, format: json, schema: {cents: int64}}
  made: {generate: {rows: 200, fields: [{name: cents, kind: sequence}]}}
operators:
  measured: {from: [sent, read, made], measuring: {}}
sinks:
  out: {from: measured, app: {}}
`, path))
	type row struct{ Cents int }
	rows := listen[row](t, p, "out")
	start(t, p)
	succeeds(t, millrace.Send(t.Context(), p, "sent", make([]row, 200)...))
	for range 600 {
		testwait.Receive(t, "a row", rows)
	}
}
