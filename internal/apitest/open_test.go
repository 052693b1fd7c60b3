package apitest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/cli"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/operators/spec"
)

type sale struct {
	Shop  string
	Cents int
}

// errorRow is part of a row of the error port.
type errorRow struct{ Node, Cause string }

var quiet = millrace.Logger(slog.New(slog.DiscardHandler))

// open opens a pipeline until the test ends.
func open(t *testing.T, yaml string, opts ...millrace.OpenOption) *millrace.Pipeline {
	t.Helper()
	p, err := millrace.Open(yaml, append([]millrace.OpenOption{quiet}, opts...)...)
	succeeds(t, err)
	t.Cleanup(func() { succeeds(t, p.Close()) })
	return p
}

// start runs a pipeline, and returns the function that closes it and checks how it has ended.
func start(t *testing.T, p *millrace.Pipeline) (stop func()) {
	ran := make(chan error, 1)
	go func() { ran <- p.Run(context.Background()) }()
	stop = sync.OnceFunc(func() {
		if err := errors.Join(p.Close(), <-ran); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// listen subscribes to a sink.
func listen[T any](t *testing.T, p *millrace.Pipeline, sink string) chan millrace.Change[T] {
	t.Helper()
	rows := make(chan millrace.Change[T], 1000)
	succeeds(t, millrace.Subscribe(p, sink, func(_ context.Context, c millrace.Change[T]) error {
		rows <- c
		return nil
	}))
	return rows
}

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func failsWith(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %s", err, want)
	}
}

func same[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestOpenResumes(t *testing.T) {
	t.Parallel()
	data := millrace.Data(t.TempDir())
	for _, want := range []int{5, 10} {
		p := open(t, shopTotals, data)
		totals := listen[sale](t, p, "changed")
		stop := start(t, p)
		succeeds(t, millrace.Send(t.Context(), p, "orders", sale{"a", 2}, sale{"a", 3}))
		same(t, testwait.Receive(t, "a total", totals).Row, sale{"a", want})
		_, err := millrace.Open(shopTotals, data)
		failsWith(t, err, "is in use by another pipeline")
		stop()
		same(t, len(totals), 0)
	}

	edited := strings.Replace(shopTotals, "sum(cents)", "max(cents)", 1)
	p := open(t, edited, data)
	listen[sale](t, p, "changed")
	if _, ok := errors.AsType[*engine.StateLossError](p.Run(t.Context())); !ok {
		t.Error("a run has given up state")
	}
	succeeds(t, p.Close())

	p = open(t, edited, data, millrace.Allow(millrace.StatePolicy{Rebuild: []string{"totals"}, Drop: []string{"changed"}}))
	listen[sale](t, p, "changed")
	start(t, p)
	rebuilt, err := millrace.Get[sale](t.Context(), p, "totals", "a")
	succeeds(t, err)
	same(t, rebuilt, []sale{{"a", 3}})
}

func TestSubscribeSeesDeletes(t *testing.T) {
	t.Parallel()
	const yaml = `
pipeline: stock
sources:
  sales: {app: {}, schema: {shop: string, cents: int64}}
operators:
  latest: {from: sales, table: {key: shop, delete: cents < 0}}
  shown: {from: latest, filter: cents > 0}
sinks:
  out: {from: shown, app: {}}
`
	data := millrace.Data(t.TempDir())
	p := open(t, yaml, data)
	changes := listen[sale](t, p, "out")
	stop := start(t, p)
	expect := func(row sale, deleted bool) {
		t.Helper()
		c := testwait.Receive(t, "a change", changes)
		same(t, fmt.Sprint(c.Row, c.Deleted), fmt.Sprint(row, deleted))
	}
	for _, s := range []sale{{"a", 1}, {"a", 2}, {"b", 3}} {
		succeeds(t, millrace.Send(t.Context(), p, "sales", s))
		expect(s, false)
	}
	succeeds(t, millrace.Send(t.Context(), p, "sales", sale{"a", -1}))
	expect(sale{"a", 2}, true)
	stop()

	// After an edit, the engine knows only the key of a row to delete.
	p = open(t, strings.Replace(yaml, "cents > 0", "cents > 5", 1), data)
	changes = listen[sale](t, p, "out")
	start(t, p)
	c := testwait.Receive(t, "a change", changes)
	same(t, fmt.Sprint(c.Row.Shop, c.Deleted), "btrue")
}

func TestEveryTypePassesThrough(t *testing.T) {
	t.Parallel()
	type row struct {
		At     time.Time
		Raw    []byte
		Price  millrace.Decimal
		OK     bool
		Note   *string
		Small  int8
		Weight float64
		Extra  millrace.JSON
		Tags   []string
		Place  struct{ City string }
	}
	p := open(t, `
pipeline: types
sources:
  in:
    app: {}
    schema: {at: timestamp(s), raw: bytes, price: decimal(2), ok: bool, note: string|null, small: int64, weight: float64, extra: json, tags: [string], place: {city: string}}
operators:
  latest: {from: in, table: {key: [at, raw, price, ok, note, small]}}
sinks:
  out: {from: latest, app: {}}
`)
	rows := listen[row](t, p, "out")
	start(t, p)
	sent := row{time.UnixMicro(1_700_000_000_123_456).UTC(), []byte{0, 255}, millrace.Decimal{Units: 1230, Scale: 2}, true, nil, -8, 0.1,
		millrace.JSON(`{"a":[1]}`), []string{"x", "\"y\n"}, struct{ City string }{"Köln"}}
	succeeds(t, millrace.Send(t.Context(), p, "in", sent))
	same(t, testwait.Receive(t, "a row", rows).Row, sent)
	got, err := millrace.Get[row](t.Context(), p, "out", sent.At.Local(), sent.Raw, sent.Price, sent.OK, sent.Note, sent.Small)
	succeeds(t, err)
	same(t, got, []row{sent})
	got, err = millrace.Get[row](t.Context(), p, "latest", sent.At, sent.Raw, sent.Price, sent.OK, "other", sent.Small)
	succeeds(t, err)
	same(t, len(got), 0)
}

// The first row reaches the sink in an epoch that the second one aborts.
func TestSubscribeSeesOnlyCommittedRows(t *testing.T) {
	t.Parallel()
	p := open(t, `
pipeline: numbers
sources:
  in: {app: {}, schema: {n: int64}}
operators:
  fails: {from: in, filter: 1 % n == 0}
sinks:
  out: {from: in, app: {}}
  divisors: {from: fails, topic: divisors}
`)
	rows, ran := listen[int](t, p, "out"), make(chan error)
	go func() { ran <- p.Run(t.Context()) }()
	succeeds(t, millrace.Send(t.Context(), p, "in", 1, 0))
	failsWith(t, testwait.Receive(t, "the end of the run", ran), "zero")
	same(t, len(rows), 0)
}

func TestSubscriberErrors(t *testing.T) {
	t.Parallel()
	p := open(t, `
pipeline: numbers
sources:
  in: {app: {}, schema: {n: int64}}
sinks:
  out: {from: in, app: {}}
  failed: {from: errors, app: {}}
`)
	var seen []int8
	ids := map[string]bool{}
	succeeds(t, millrace.Subscribe(p, "out", func(_ context.Context, c millrace.Change[int8]) error {
		seen, ids[c.ID()] = append(seen, c.Row), true
		switch {
		case c.Row == 2:
			panic("two")
		case c.Row == 3 && len(seen) == 3:
			c.Reject(errors.New("forgotten"))
			return errors.New("not now")
		case c.Row == 4:
			return millrace.Permanent(errors.New("never"))
		}
		return nil
	}))
	failed := listen[errorRow](t, p, "failed")
	stop := start(t, p)
	succeeds(t, millrace.Send(t.Context(), p, "in", 1, 2, 3, 4, 500, 6))
	for _, want := range []string{"panic at open_test.go:", "never", "500, which does not fit"} {
		failsWith(t, errors.New(testwait.Receive(t, "an error row", failed).Row.Cause), want)
	}
	stop()
	same(t, seen, []int8{1, 2, 3, 3, 4, 6})
	same(t, []int{len(ids), len(failed)}, []int{5, 0})
}

func TestMistakesHavePositions(t *testing.T) {
	t.Parallel()
	_, err := millrace.Open(strings.Replace(shopTotals, "sum(cents)", "sum(cent)", 1), millrace.Named("shops.yaml"))
	failsWith(t, err, `shops.yaml:6:69: unknown column "cent"`)
	if _, ok := errors.AsType[spec.Errors](err); !ok {
		t.Errorf("the error is a %T", err)
	}
	_, err = millrace.Open("pipeline: p\nsources: {in: {app: {}}}\nsinks: {out: {from: in, app: {}}}")
	failsWith(t, err, "pipeline:2:16: app needs a schema")
	_, err = millrace.Open(shopTotals, millrace.Brokers())
	failsWith(t, err, "the brokers need an address")

	p, ctx := open(t, shopTotals+"  shown: {from: totals, stdout: {}}"), t.Context()
	type wrong struct{ Shop, Cents string }
	type optional struct {
		Shop  string
		Cents *uint64
	}
	ignore := func(context.Context, millrace.Change[wrong]) error { return nil }
	get := func(_ any, err error) error { return err }
	for want, err := range map[string]error{
		`pipeline: no source is named "order"; did you mean orders?`:                         millrace.Send(ctx, p, "order", sale{}),
		`pipeline:4:3: the Go type does not fit source orders: column "cents" is int64, but`: millrace.Send(ctx, p, "orders", wrong{}),
		`no field is named like the column "cents"`:                                          millrace.Send(ctx, p, "orders", struct{ Shop string }{}),
		`send to orders: rows[1]: `:                                                          millrace.Send(ctx, p, "orders", optional{"a", new(uint64(1))}, optional{}),
		`send to orders: rows[0]: `:                                                          millrace.Send(ctx, p, "orders", optional{"a", new(uint64(math.MaxUint64))}),
		`pipeline:8:3: the Go type does not fit sink changed`:                                millrace.Subscribe(p, "changed", ignore),
		`pipeline:9:3: sink shown has the type stdout`:                                       millrace.Subscribe(p, "shown", ignore),
		`pipeline:6:3: the Go type does not fit operator totals`:                             get(millrace.Get[wrong](ctx, p, "totals", "a")),
		`the key column shop is string, which Go's int does not fit`:                         get(millrace.Get[sale](ctx, p, "totals", 1)),
		`orders cannot be read by key`:                                                       get(millrace.Get[sale](ctx, p, "orders", "a")),
	} {
		failsWith(t, err, want)
	}
	failsWith(t, p.Run(ctx), "pipeline:8:3: sink changed has no subscriber; call Subscribe before Run")
	failsWith(t, millrace.Send(ctx, p, "orders", sale{}), "the pipeline has stopped: pipeline:8:3: sink changed has no subscriber")
}

func TestLifeOfAPipeline(t *testing.T) {
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	p := open(t, shopTotals)
	totals := listen[sale](t, p, "changed")
	failsWith(t, millrace.Subscribe(p, "changed", func(context.Context, millrace.Change[sale]) error { return nil }), "has a subscriber already")
	impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, err := millrace.Get[sale](impatient, p, "totals", "a")
	same(t, errors.Is(err, context.DeadlineExceeded), true)
	same(t, errors.Is(millrace.Send(impatient, p, "orders", sale{"a", 100}), context.DeadlineExceeded), true)

	stop := start(t, p)
	var senders sync.WaitGroup
	for range 20 {
		senders.Go(func() { same(t, millrace.Send(t.Context(), p, "orders", sale{"a", 1}), nil) })
	}
	senders.Wait()
	for testwait.Receive(t, "a total", totals).Row.Cents != 20 {
	}
	failsWith(t, millrace.Send(t.Context(), p, "orders", sale{strings.Repeat("x", 17<<20), 1}), "has at most")
	failsWith(t, p.Run(t.Context()), "runs once")

	stop()
	_, err = millrace.Get[sale](t.Context(), p, "totals", "a")
	for _, err := range []error{err, millrace.Send(t.Context(), p, "orders", sale{}), p.Run(t.Context())} {
		same(t, errors.Is(err, millrace.ErrStopped), true)
	}
	left, err := os.ReadDir(temporary)
	succeeds(t, err)
	same(t, len(left), 0)
}

func TestSecretsStayHidden(t *testing.T) {
	t.Setenv("MILLRACE_TEST_SHOP", "hunter2")
	var logged strings.Builder
	p := open(t, strings.Replace(shopTotals, "\nsources", "\ndescription: ${MILLRACE_TEST_SHOP}\nsources", 1),
		millrace.Logger(slog.New(slog.NewTextHandler(&logged, nil))))
	calls := 0
	succeeds(t, millrace.Subscribe(p, "changed", func(context.Context, millrace.Change[sale]) error {
		if calls++; calls == 1 {
			return errors.New("hunter2 is away")
		}
		return millrace.Permanent(errors.New("hunter2 is closed"))
	}))
	ran := make(chan error)
	go func() { ran <- p.Run(t.Context()) }()
	succeeds(t, millrace.Send(t.Context(), p, "orders", sale{"a", 1}))
	failsWith(t, testwait.Receive(t, "the end of the run", ran), "${MILLRACE_TEST_SHOP} is closed")
	succeeds(t, p.Close())
	if text := logged.String(); strings.Contains(text, "hunter2") || !strings.Contains(text, "${MILLRACE_TEST_SHOP} is away") {
		t.Error(text)
	}
}

// brokers returns the option for a log that listens on a free port until the test ends.
func brokers(t *testing.T) millrace.OpenOption { return millrace.Brokers(startBroker(t)) }

func startBroker(t *testing.T) (address string) {
	node, err := log.Open(t.Context(), log.Options{DataDir: t.TempDir(), Sync: log.SyncOS, Logger: slog.New(slog.DiscardHandler)})
	succeeds(t, err)
	listener, err := node.Listen("127.0.0.1:0")
	succeeds(t, err)
	var serving sync.WaitGroup
	serving.Go(func() { _ = listener.Serve(context.Background()) })
	t.Cleanup(func() {
		succeeds(t, node.Close(context.Background()))
		serving.Wait()
	})
	return listener.Addr()
}

func TestWorkersOnBrokers(t *testing.T) {
	t.Parallel()
	cluster, totals := brokers(t), make(chan sale, 1000)
	var workers []*millrace.Pipeline
	for range 2 {
		p := open(t, shopTotals+"options: {workers: 2}", cluster)
		succeeds(t, millrace.Subscribe(p, "changed", func(_ context.Context, c millrace.Change[sale]) error {
			totals <- c.Row
			return nil
		}))
		start(t, p)
		workers = append(workers, p)
	}
	var sales []sale
	for i := range 32 {
		sales = append(sales, sale{fmt.Sprint("shop", i), 1})
	}
	for _, p := range workers {
		succeeds(t, millrace.Send(t.Context(), p, "orders", sales...))
	}
	for waiting := slices.Clone(sales); len(waiting) > 0; {
		total := testwait.Receive(t, "a total", totals)
		waiting = slices.DeleteFunc(waiting, func(s sale) bool { return total == sale{s.Shop, 2} })
	}
	for _, p := range workers { // once the pipeline has spread, each has some keys
		tries := 0
		testwait.For(t, func() error {
			shop := sales[tries%len(sales)].Shop
			tries++
			got, err := millrace.Get[sale](t.Context(), p, "totals", shop)
			if !errors.Is(err, engine.ErrUnavailable) {
				succeeds(t, err)
				same(t, got, []sale{{shop, 2}})
			}
			return err
		})
	}
}

// command runs the command line, and returns what it has printed.
func command(t *testing.T, stdin string, args ...string) (output string, status int) {
	var out strings.Builder
	status = cli.Run(t.Context(), args, strings.NewReader(stdin), &out, &out)
	return out.String(), status
}

func TestOnlyOpenRunsApp(t *testing.T) {
	t.Parallel()
	for _, yaml := range []string{
		strings.Replace(shopTotals, "totals, app", "totals, topic: totals, key: shop}\n#", 1),
		"pipeline: p\nsources: {in: {topic: in, schema: {n: int64}}}\nsinks: {out: {from: in, app: {}}}",
	} {
		out, status := command(t, yaml, "run", "-", "-q", "--data", t.TempDir(), "--listen", "none", "--admin-listen", "none")
		if status != 1 || !strings.Contains(out, "app needs a Go program") {
			t.Errorf("status %d: %s", status, out)
		}
	}
}

func TestOpenReadsUsedFiles(t *testing.T) {
	const text = "{$use: lib/tenant.yaml, $with: {TENANT: acme}}"
	files := fstest.MapFS{"pipelines/lib/tenant.yaml": {Data: []byte(
		"pipeline: ${TENANT}\nsources: {in: {app: {}, schema: {shop: string}}}\nsinks: {out: {from: in, app: {}}}")}}
	dir := t.TempDir()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	for _, options := range [][]millrace.OpenOption{
		{millrace.Named("pipelines/acme.yaml"), millrace.Files(files)},
		{millrace.Named(dir + "/pipelines/acme.yaml")},
	} {
		p, err := millrace.Open(text, options...)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	}
}
