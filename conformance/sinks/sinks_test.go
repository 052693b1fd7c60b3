//go:build unix

package sinks

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/clickhouse"
	"github.com/millrace/millrace/connectors/connectortest"
	_ "github.com/millrace/millrace/connectors/mysqlsink"
	_ "github.com/millrace/millrace/connectors/pgsink"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/operators/columnar"
)

func TestMain(m *testing.M) { rig.Main(m) }

// database runs a test's own statements.
type database interface {
	// Must returns a line for each row, with | between the values.
	Must(sql string) string
}

// subject is a sink under test, and the columns of its rows.
type subject struct {
	t      *testing.T
	schema string
	plan   *connectors.SinkPlan
}

// newSubject plans a sink. source has the keys of the source, beside its schema.
func newSubject(t *testing.T, verb, schema, source, sink string) subject {
	t.Helper()
	spec, _ := connectors.Default.Sink(verb)
	plan, err := sinktest.Plan(spec, fmt.Sprintf("schema: {%s}, %s", schema, source), sink)
	if err != nil {
		t.Fatal(err)
	}
	return subject{t, schema, plan}
}

// open returns the sink of another worker.
func (s subject) open(services ...any) connectors.OutboxSink {
	s.t.Helper()
	env := connectors.Env{Pipeline: "test"}
	for _, service := range services {
		env = env.WithService(service)
	}
	sink, err := s.plan.Outbox.New(env)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = sink.Close() })
	return sink
}

// rows decodes JSON objects. One that begins with a minus is a delete.
func (s subject) rows(objects ...string) *columnar.Batch {
	s.t.Helper()
	objects, deletes := slices.Clone(objects), make([]bool, len(objects))
	for i := range objects {
		objects[i], deletes[i] = strings.CutPrefix(objects[i], "-")
	}
	b := sinktest.Rows(s.t, s.schema, objects...)
	b.Back = deletes
	return b
}

// deliver has a new worker deliver d, and expects a rejection that matches each "offset/row: part of the error".
func (s subject) deliver(d connectors.Delivery, rejections ...string) {
	s.t.Helper()
	sink := s.open()
	defer sink.Close()
	got, err := sinktest.Deliver(s.t, sink, d)
	if err != nil || !slices.EqualFunc(got, rejections, func(got, want string) bool {
		row, why, _ := strings.Cut(want, " ")
		return strings.HasPrefix(got, row) && strings.Contains(got, why)
	}) {
		s.t.Fatalf("got %v, and the rejections\n%s\nwant %q", err, strings.Join(got, "\n"), rejections)
	}
}

// send delivers rows as the first of a new outbox.
func (s subject) send(objects ...string) {
	s.t.Helper()
	s.deliver(sinktest.Delivery(s.rows(objects...)))
}

// repair runs the fixes that Check prints until it passes. Between them they must have each of the given parts.
func (s subject) repair(db database, parts ...string) {
	s.t.Helper()
	var all []string
	for range 4 {
		fixes := fixesOf(s.t, s.plan.Check(s.t.Context(), connectors.Env{}))
		if fixes == nil {
			for _, part := range parts {
				if !strings.Contains(strings.Join(all, "\n"), part) {
					s.t.Errorf("no fix has %s:\n%s", part, strings.Join(all, "\n"))
				}
			}
			return
		}
		for _, fix := range fixes {
			db.Must(fix)
		}
		all = append(all, fixes...)
	}
	s.t.Fatalf("the fixes do not help:\n%s", strings.Join(all, "\n"))
}

// refuses expects that Check and a delivery both stop with a fault that has the given text.
func (s subject) refuses(text string, objects ...string) {
	s.t.Helper()
	_, delivered := sinktest.Deliver(s.t, s.open(), sinktest.Delivery(s.rows(objects...)))
	for _, err := range []error{s.plan.Check(s.t.Context(), connectors.Env{}), delivered} {
		if fixesOf(s.t, err) == nil || !strings.Contains(err.Error(), text) {
			s.t.Errorf("got %v, want %q", err, text)
		}
	}
}

func fixesOf(t *testing.T, err error) (fixes []string) {
	t.Helper()
	if joined, ok := err.(interface{ Unwrap() []error }); ok && strings.Contains(err.Error(), "\n") {
		for _, err := range joined.Unwrap() {
			fixes = append(fixes, fixesOf(t, err)...)
		}
	} else if setup, ok := errors.AsType[*connectors.SetupError](err); ok {
		fixes = append(fixes, setup.Fix)
	} else if err != nil {
		t.Fatalf("not a wrong setup: %v", err)
	}
	return fixes
}

// part returns the delivery of some offsets of d's outbox.
func part(d connectors.Delivery, from, to int64) connectors.Delivery {
	d.From, d.To = from, to
	return d
}

// strict returns d as a sink gets it whose rejected rows stop the run.
func strict(d connectors.Delivery) connectors.Delivery {
	d.Strict = true
	return d
}

// warnings returns what Check logs.
func (s subject) warnings() string {
	s.t.Helper()
	var log strings.Builder
	if err := s.plan.Check(s.t.Context(), connectors.Env{Logger: slog.New(slog.NewJSONHandler(&log, nil))}); err != nil {
		s.t.Fatal(err)
	}
	var first struct{ Msg string }
	_ = json.NewDecoder(strings.NewReader(log.String())).Decode(&first) // there may be none
	return first.Msg
}

// keys returns the keys that the target lists, sorted.
func (s subject) keys() (all []string) {
	s.t.Helper()
	err := s.plan.Outbox.Keys(s.t.Context(), connectors.Env{}, func(b *columnar.Batch) error {
		for row := range b.Rows {
			var values []string
			for _, c := range b.Cols {
				values = append(values, c.ValueStr(row))
			}
			all = append(all, strings.Clone(strings.Join(values, "|")))
		}
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
	slices.Sort(all)
	return all
}

// conforms runs the contract's own test on the table t, which rejects the multiples of 37.
func (s subject) conforms(db database) {
	connectortest.TestOutbox(s.t, connectortest.Remote{Plan: s.plan.Outbox, Deliveries: 12, Rejects: func(n int) bool { return n%37 == 0 },
		Contents: func(t *testing.T) (numbers []int) {
			for text := range strings.FieldsSeq(db.Must("SELECT n FROM t")) {
				n, err := strconv.Atoi(text)
				if err != nil {
					t.Fatal(err)
				}
				numbers = append(numbers, n)
			}
			return numbers
		}})
}

func expect(t *testing.T, db database, sql string, rows ...string) {
	t.Helper()
	if got, want := strings.TrimSuffix(db.Must(sql), "\n"), strings.Join(rows, "\n"); got != want {
		t.Errorf("%s\ngot\n%s\nwant\n%s", sql, got, want)
	}
}

// Rows with every type, and with text that means something in SQL, COPY, an array or JSON.
const (
	everyType = "ok: bool|null, n: int64|null, x: float64|null, d: decimal(2)|null, s: string|null, b: bytes|null, at: timestamp(us)|null, j: json|null, " +
		"user: {name: string|null}, tags: [string|null], items: [{sku: string}], grid: [[int64]], day: date|null"
	hostileText = "'); DROP TABLE t; --\t\\N\r\n\\.\n\"{,}` $1 ü😀"
	hostileJSON = `"'); DROP TABLE t; --\t\\N\r\n\\.\n\"{,}` + "`" + ` $1 ü😀"`
	fullRow     = `{"ok":true,"n":-9223372036854775808,"x":0.30000000000000004,"d":-9999999999999999.99,"s":` + hostileJSON + `,"b":"AFz/","at":"1938-01-02T03:04:05.000006Z",` +
		`"j":{"a":["\\"]},"user":{"name":""},"tags":["NULL",null,` + hostileJSON + `],"items":[{"sku":"\""}],"grid":[[1],[],[2,3]],"day":"1938-01-02"}`
	emptyRow = `{"tags":[],"grid":[]}`
)
