package apitest_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

type number struct{ N int }

// script names the functions that a test has stored in scripts, so that all tests share one source and one sink.
type script struct {
	Script string `doc:"the test's functions"`
}

type (
	reading func(ctx context.Context, from int, emit func(int, ...number) error) error
	opening func() (millrace.Writer[number], error)
)

var scripts sync.Map

func init() {
	millrace.Source("scripted", func(ctx context.Context, c script, from int, emit func(int, ...number) error) error {
		read, _ := scripts.Load("read " + c.Script)
		return read.(reading)(ctx, from, emit)
	}, millrace.Doc("Reads what a test says."))
	millrace.Sink("scripted", func(c script) (millrace.Writer[number], error) {
		open, _ := scripts.Load("open " + c.Script)
		return open.(opening)()
	}, millrace.Doc("Writes as a test says."))
}

// scripted returns a pipeline from read to open, in batches of at most three rows.
func scripted(name string, read reading, open opening) string {
	scripts.Store("read "+name, read)
	scripts.Store("open "+name, open)
	return fmt.Sprintf(`
pipeline: scripted
sources:
  in: {scripted: {script: %q}}
sinks:
  out: {from: in, scripted: {script: %[1]q, batch: 3}}
`, name)
}

// countTo emits the numbers from 1, three at a time.
func countTo(last int) reading {
	return func(_ context.Context, from int, emit func(int, ...number) error) (err error) {
		for n := from; n < last && err == nil; n += 3 {
			err = emit(n+3, number{n + 1}, number{n + 2}, number{n + 3})
		}
		return err
	}
}

func writing(write func(batch []millrace.Change[number]) error) opening {
	return func() (millrace.Writer[number], error) {
		return millrace.Writer[number]{Write: func(_ context.Context, batch []millrace.Change[number]) error { return write(batch) }}, nil
	}
}

// into is a sink that passes its numbers on.
func into(numbers chan<- int) opening {
	return writing(func(batch []millrace.Change[number]) error {
		for _, c := range batch {
			numbers <- c.Row.N
		}
		return nil
	})
}

func TestSinkRetriesAndRejects(t *testing.T) {
	t.Parallel()
	var opened, closed int
	var batches []string
	var ids []string
	write := func(_ context.Context, batch []millrace.Change[number]) error {
		batches, ids = append(batches, fmt.Sprint(batch[0].Row.N, len(batch))), append(ids, batch[0].ID())
		switch first := batch[0].Row.N; {
		case len(batches) == 1:
			batch[0].Reject(errors.New("forgotten"))
			clear(batch)
			return errors.New("not now")
		case first == 1:
			batch[1].Reject(errors.New("two"))
		case first == 4:
			return fmt.Errorf("wrapped: %w", millrace.Permanent(&net.OpError{Op: "write", Err: errors.New("never")}))
		case first == 7:
			_ = batch[3]
		}
		return nil
	}
	p := open(t, scripted(t.Name(), countTo(9), func() (millrace.Writer[number], error) {
		if opened++; opened == 1 {
			return millrace.Writer[number]{}, errors.New("not yet")
		}
		return millrace.Writer[number]{Write: write, Close: func() error { closed++; return nil }}, nil
	})+"  failed: {from: errors, app: {}}")
	failed := listen[errorRow](t, p, "failed")
	stop := start(t, p)
	const never, panicked = "wrapped: write: never", "panic at connectors_test.go:"
	for _, want := range []string{"two", never, never, never, panicked, panicked, panicked} {
		failsWith(t, errors.New(testwait.Receive(t, "an error row", failed).Row.Cause), want)
	}
	stop()
	same(t, batches, []string{"1 3", "1 3", "4 3", "7 3"})
	same(t, []bool{ids[0] == ids[1], ids[1] == ids[2]}, []bool{true, false})
	same(t, []int{opened, closed, len(failed)}, []int{2, 1, 0})
}

func TestSourceResumesAfterAnError(t *testing.T) {
	t.Parallel()
	numbers, escaped := make(chan int, 100), make(chan func(int, ...number) error, 1)
	p := open(t, scripted(t.Name(), func(ctx context.Context, from int, emit func(int, ...number) error) error {
		if from == 0 {
			escaped <- emit
			return errors.Join(countTo(3)(ctx, from, emit), errors.New("the connection is lost"))
		}
		failsWith(t, (<-escaped)(100, number{100}), "after the source's function has returned")
		return countTo(6)(ctx, from, emit)
	}, into(numbers)))
	stop := start(t, p)
	for want := 1; want <= 6; want++ {
		same(t, testwait.Receive(t, "a number", numbers), want)
	}
	stop()
	same(t, len(numbers), 0)
}

func TestConnectorsEndTheRun(t *testing.T) {
	t.Parallel()
	refused := millrace.Permanent(&net.OpError{Op: "login", Err: errors.New("refused")})
	for want, c := range map[string]struct {
		read reading
		open opening
	}{
		"source in: login: refused":              {read: func(context.Context, int, func(int, ...number) error) error { return refused }},
		"source in: panic at connectors_test.go": {read: func(context.Context, int, func(int, ...number) error) error { panic("oh") }},
		"sink out: login: refused":               {countTo(3), func() (w millrace.Writer[number], _ error) { return w, refused }},
		"sink out: panic at connectors_test.go":  {countTo(3), func() (millrace.Writer[number], error) { panic("oh") }},
		"sink out: its Writer has no Write":      {countTo(3), func() (w millrace.Writer[number], _ error) { return w, nil }},
	} {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			failsWith(t, open(t, scripted(want, c.read, c.open)).Run(t.Context()), want)
		})
	}
}

func init() {
	type measure struct{ Value float64 }
	millrace.Source("measures", func(_ context.Context, _ struct{}, _ string, emit func(string, ...measure) error) error {
		return emit("end", measure{math.NaN()}, measure{1.5})
	})
}

func TestSourceRowThatJSONLacks(t *testing.T) {
	t.Parallel()
	p := open(t, "pipeline: p\nsources: {in: {measures: {}}}\nsinks: {out: {from: in, app: {}}, failed: {from: errors, app: {}}}")
	values, failed := listen[float64](t, p, "out"), listen[errorRow](t, p, "failed")
	start(t, p)
	same(t, testwait.Receive(t, "a value", values).Row, 1.5)
	failsWith(t, errors.New(testwait.Receive(t, "an error row", failed).Row.Cause), "column value")
}

// crashDir is the variable that makes TestConnectorsSurviveACrash the process that crashes.
const crashDir = "MILLRACE_TEST_CRASH_DIR"

// The process ends in Write, after the target has taken a batch and while the source is reading.
func TestConnectorsSurviveACrash(t *testing.T) {
	t.Parallel()
	const crashAt, last, crashStatus = 7, 30, 7
	dir, child := os.LookupEnv(crashDir)
	if !child {
		dir = t.TempDir()
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), crashDir+"="+dir)
		if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != crashStatus {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	target, err := os.OpenFile(filepath.Join(dir, "target"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	succeeds(t, err)
	defer target.Close()
	done, until := make(chan bool, 1), map[bool]int{true: last / 2, false: last}[child]
	p := open(t, scripted(t.Name(), countTo(until), writing(func(batch []millrace.Change[number]) error {
		for _, c := range batch {
			fmt.Fprintln(target, c.Row.N, c.ID())
		}
		if child && batch[0].Row.N == crashAt {
			os.Exit(crashStatus)
		}
		if batch[len(batch)-1].Row.N == last {
			done <- true
		}
		return nil
	})), millrace.Data(filepath.Join(dir, "data")))
	stop := start(t, p)
	testwait.Receive(t, "the end", done)
	stop()

	text, err := os.ReadFile(target.Name())
	succeeds(t, err)
	seen, repeats := map[string]bool{}, 0
	for line := range strings.Lines(string(text)) {
		if seen[line] {
			repeats++
		} else if seen[line] = true; !strings.HasPrefix(line, fmt.Sprint(len(seen), " ")) {
			t.Fatalf("without repeats, row %d is %s", len(seen), line)
		}
	}
	same(t, []int{len(seen), repeats}, []int{last, 3})
}

func TestConnectorsOnWorkers(t *testing.T) {
	t.Parallel()
	var readers, until atomic.Int64
	numbers := make(chan int, 100)
	yaml := scripted(t.Name(), func(ctx context.Context, from int, emit func(int, ...number) error) error {
		same(t, readers.Add(1), 1)
		defer readers.Add(-1)
		err := countTo(int(until.Load()))(ctx, from, emit)
		<-ctx.Done()
		return err
	}, into(numbers)) + "options: {workers: 2}"
	cluster, highest := brokers(t), 0
	await := func(last int) {
		for highest < last {
			n := testwait.Receive(t, "a number", numbers)
			if n > highest+1 {
				t.Fatalf("%d follows %d", n, highest)
			}
			highest = max(highest, n)
		}
	}
	until.Store(6)
	stopFirst := start(t, open(t, yaml, cluster))
	await(6)
	start(t, open(t, yaml, cluster))
	until.Store(12)
	stopFirst()
	await(12)
}

func TestCommandsKnowConnectors(t *testing.T) {
	t.Parallel()
	yaml := scripted("unused", nil, nil)
	path := filepath.Join(t.TempDir(), "pipeline.yaml")
	succeeds(t, os.WriteFile(path, []byte(yaml+"tests: [{name: one, steps: [{in: {in: [{n: 1}]}}, {expect: {out: [{n: 1}]}}]}]"), 0o644))
	edit := func(old, new string) string { return strings.Replace(yaml, old, new, 1) }
	for _, c := range []struct{ args, stdin, want string }{
		{"list", "", "Reads what a test says."},
		{"list", "", "Writes as a test says."},
		{"schema", "", "the test's functions"},
		{"test " + path, "", "1 test passed"},
		{"explain -", yaml, "at least once"},
		{"lint -", edit("batch", "bach"), "did you mean batch?"},
		{"lint -", edit(`{script: "unused"}`, "{}"), `needs "script"`},
		{"lint -", edit(`"unused"}`, `"unused"}, schema: {n: int64}`), "scripted has the columns {n: int64}; remove schema"},
		{"lint -", edit(`scripted: {script: "unused"}`, "measures: {}"), `scripted cannot take the rows of out: the field number.N needs a column "n"`},
	} {
		if out, _ := command(t, c.stdin, strings.Fields(c.args)...); !strings.Contains(strings.Join(strings.Fields(strings.ReplaceAll(out, "\n  hint:", ";")), " "), c.want) {
			t.Errorf("%s lacks %s:\n%s", c.args, c.want, out)
		}
	}
}

func TestRegisteringConnectorsPanics(t *testing.T) {
	t.Parallel()
	type bad struct{ Done chan int }
	for want, register := range map[string]func(){
		`Sink("x"): field bad.Done`:                     func() { millrace.Sink[script, bad]("x", nil) },
		`Sink("y"): field bad.Done`:                     func() { millrace.Sink[bad, number]("y", nil) },
		`Source("x"): field bad.Done`:                   func() { millrace.Source[script, bad, number]("x", nil) },
		`Source("y"): field bad.Done`:                   func() { millrace.Source[script, int, bad]("y", nil) },
		`key batch is one that every`:                   func() { millrace.Sink[struct{ Batch int }, number]("x", nil) },
		`"scripted" is registered`:                      func() { millrace.Sink[script, number]("scripted", nil) },
		`that of a built-in operator or connector type`: func() { millrace.Source[script, int, number]("topic", nil) },
	} {
		func() {
			defer func() { failsWith(t, fmt.Errorf("%v", recover()), want) }()
			register()
		}()
	}
}
