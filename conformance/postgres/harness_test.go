//go:build unix

package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/postgres"
	_ "github.com/millrace/millrace/connectors/stdout"
	"github.com/millrace/millrace/dsl"
	_ "github.com/millrace/millrace/operators/builtin"
)

func TestMain(m *testing.M) { rig.Main(m) }

// database is one of a server, for one test.
type database struct {
	t       *testing.T
	server  *rig.Postgres
	version int
	name    string // also its pipeline's
	user    string
}

var databases atomic.Int64

// onEachVersion runs a test with a server of its own.
func onEachVersion(t *testing.T, test func(*testing.T, *database), settings ...string) {
	t.Parallel()
	for _, version := range rig.PostgresVersions {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			t.Parallel()
			test(t, startDatabase(t, version, settings...))
		})
	}
}

func startDatabase(t *testing.T, version int, settings ...string) *database {
	return (&database{server: rig.StartPostgres(t, version, settings...), version: version}).another(t)
}

// another creates a database on the same server.
func (db *database) another(t *testing.T) *database {
	name := fmt.Sprint("db", databases.Add(1))
	if _, err := db.server.Query("create database " + name); err != nil {
		t.Fatal(err)
	}
	return &database{t: t, server: db.server, version: db.version, name: name, user: "postgres"}
}

func (db *database) urlOf(user string) string {
	return "postgres://" + user + "@127.0.0.1:" + db.server.Port + "/" + db.name
}

func (db *database) slot() string { return "millrace_" + db.name + "_rows" }

// session returns a connection that lasts until the end of the test.
func (db *database) session() *pgconn.PgConn {
	conn, err := pgconn.Connect(db.t.Context(), db.urlOf("postgres"))
	if err != nil {
		db.t.Fatal(err)
	}
	db.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// try runs statements as one transaction, and returns their rows with | between the values.
func (db *database) try(sql string) (rows []string, err error) {
	c := client{db: db}
	defer c.close()
	return c.try(sql)
}

// client keeps its connection until a statement fails. A new backend costs more than most statements.
type client struct {
	db   *database
	conn *pgconn.PgConn
}

func (c *client) close() {
	if c.conn != nil {
		_ = c.conn.Close(context.Background())
		c.conn = nil
	}
}

func (c *client) try(sql string) (rows []string, err error) {
	if c.conn == nil {
		if c.conn, err = pgconn.Connect(context.Background(), c.db.urlOf("postgres")); err != nil {
			return nil, err
		}
	}
	results, err := c.conn.Exec(context.Background(), sql).ReadAll()
	if err != nil {
		c.close()
	}
	for _, result := range results {
		for _, row := range result.Rows {
			var values []string
			for _, value := range row {
				values = append(values, string(value))
			}
			rows = append(rows, strings.Join(values, "|"))
		}
	}
	return rows, err
}

// must runs each argument as a transaction, and returns the rows of the last.
func (db *database) must(transactions ...string) (rows []string) {
	db.t.Helper()
	for _, sql := range transactions {
		var err error
		if rows, err = db.try(sql); err != nil {
			db.t.Fatalf("%s: %v", sql, err)
		}
	}
	return rows
}

// await waits until a query selects true. The workers must not end meanwhile.
func (db *database) await(sql string, workers ...*rig.Process) {
	db.t.Helper()
	c := client{db: db}
	defer c.close()
	rig.Until(db.t, func() error {
		if slices.ContainsFunc(workers, (*rig.Process).Ended) {
			db.t.Fatalf("a worker has ended before: %s", sql)
		}
		if rows, err := c.try(sql); err != nil || !slices.Equal(rows, []string{"t"}) {
			return fmt.Errorf("%s gives %v, %v", sql, rows, err)
		}
		return nil
	})
}

// churn repeats a transaction, whatever its outcome, until the function that it returns is called.
func (db *database) churn(sql string) (stop func()) {
	ctx, cancel := context.WithCancel(db.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		c := client{db: db}
		defer c.close()
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			_, _ = c.try(sql + "; select pg_sleep(0.03)")
		}
	})
	stop = func() { cancel(); writer.Wait() }
	db.t.Cleanup(stop)
	return stop
}

// tap plays the engine's part for a source of the table t that is read by itself.
type tap struct {
	t      *testing.T
	db     *database
	plan   *connectors.SourcePlan
	env    connectors.Env
	source connectors.Source
	reader connectors.Reader
	*observer

	pos    []byte
	last   connectors.Read // its flags
	events []string        // "insert 1|a", "truncate" or "error RAW: CAUSE"
}

// tap plans a source from more options of the verb, and the keys beside it.
func (db *database) tap(options, keys string, services ...any) *tap {
	db.t.Helper()
	p := &tap{t: db.t, db: db, observer: &observer{uid: connectors.NewUID()}}
	p.env = connectors.Env{Pipeline: db.name, Node: "rows", Logger: slog.New(slog.NewTextHandler(p.observer, nil))}
	for _, service := range append(services, p.observer, connectors.RecordParts{"op"}) {
		p.env = p.env.WithService(service)
	}
	p.edit(options, keys)
	db.t.Cleanup(p.stop)
	return p
}

// edit replaces the source's declaration, and keeps its position.
func (p *tap) edit(options, keys string) {
	p.t.Helper()
	p.stop()
	if !strings.Contains(options, "table:") {
		options = "table: t, " + options
	}
	text := fmt.Sprintf("pipeline: p\nsources:\n  rows: {postgres: {url: %q, %s}, %s}\nsinks:\n  out: {from: rows, stdout: {}}\n", p.db.urlOf(p.db.user), options, keys)
	graph, err := dsl.Parse("pipeline.yaml", []byte(text), dsl.Catalog{})
	if err != nil {
		p.t.Fatal(err)
	}
	p.plan = graph.Nodes[0].Source
	if p.source, err = p.plan.New(p.env, nil); err != nil {
		p.t.Fatal(err)
	}
}

func (p *tap) check() error { return p.plan.Check(p.t.Context(), p.env) }

// interrupt closes the reader. The next read opens another at the position.
func (p *tap) interrupt() {
	if p.reader != nil {
		_ = p.reader.Close()
		p.reader = nil
	}
}

func (p *tap) stop() {
	if p.interrupt(); p.source != nil {
		_ = p.source.Close()
	}
}

// step reads once, and commits.
func (p *tap) step() (err error) {
	ctx := p.t.Context()
	if p.reader == nil {
		if p.reader, err = p.source.Open(ctx, connectors.Split{}, p.pos); err != nil {
			return err
		}
	}
	read, err := p.reader.Read(ctx)
	if err != nil {
		return err
	}
	p.record(read)
	return p.reader.Committed(ctx, p.pos)
}

func (p *tap) record(read *connectors.Read) {
	if read.Truncated {
		p.events = append(p.events, "truncate")
	}
	for row := range read.Batch.Rows {
		var values []string
		for _, column := range read.Batch.Cols {
			values = append(values, column.ValueStr(row))
		}
		for _, cell := range read.Batch.Unchanged.Of(int32(row)) {
			values[cell.Column] = "(unchanged)"
		}
		p.events = append(p.events, read.Record[0].ValueStr(row)+" "+strings.Join(values, "|"))
	}
	for _, e := range read.Errors {
		p.events = append(p.events, fmt.Sprintf("error %s: %v", e.Raw, e.Err))
	}
	p.pos, p.last = slices.Clone(read.Next), *read
}

// readUntil reads until done, or the first error.
func (p *tap) readUntil(done func() bool) error {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), rig.Timeout)
	defer cancel()
	for ctx.Err() == nil {
		if err := p.step(); err != nil || done() {
			return err
		}
	}
	p.t.Fatalf("still waiting after %d events, at %s; reported: %s", len(p.events), p.pos, p.reported())
	return nil
}

func (p *tap) until(done func() bool) {
	p.t.Helper()
	if err := p.readUntil(done); err != nil {
		p.t.Fatal(err)
	}
}

// catchUp reads, with a new reader, everything that is committed.
func (p *tap) catchUp() {
	p.t.Helper()
	p.interrupt()
	p.until(func() bool { return p.last.Loaded })
}

// expect catches up, and compares the events since its last call.
func (p *tap) expect(want ...string) {
	p.t.Helper()
	if p.catchUp(); !slices.Equal(p.events, want) {
		p.t.Fatalf("got\n%.3000s\nwant\n%.3000s", strings.Join(p.events, "\n"), strings.Join(want, "\n"))
	}
	p.events = nil
}

// expectGap reads until the source stops with a text.
func (p *tap) expectGap(text string) {
	p.t.Helper()
	if err := p.readUntil(func() bool { return false }); !errors.Is(err, connectors.ErrOutOfRange) || !strings.Contains(err.Error(), text) {
		p.t.Fatalf("got %v, want a gap with %q", err, text)
	}
}

// observer is a tap's Health, Ownership and log.
type observer struct {
	uid       connectors.UID
	replaced  atomic.Bool
	backlog   atomic.Int64
	onConnect func() // runs once a session has its snapshot, and before it reads from it

	mu   sync.Mutex
	text strings.Builder
}

func (o *observer) Write(text []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(text)
}

func (o *observer) reported() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// says returns a condition for until.
func (o *observer) says(text string) func() bool {
	return func() bool { return strings.Contains(o.reported(), text) }
}

func (o *observer) Outage(err error) {
	if err != nil {
		fmt.Fprintln(o, "outage:", err)
	} else if o.onConnect != nil {
		o.onConnect()
	}
}

func (o *observer) Backlog(bytes int64)                         { o.backlog.Store(bytes) }
func (o *observer) Snapshot(rows, total int64)                  { fmt.Fprintf(o, "snapshot %d of %d\n", rows, total) }
func (o *observer) UID(context.Context) (connectors.UID, error) { return o.uid, nil }

func (o *observer) Confirm(context.Context) error {
	if o.replaced.Load() {
		return errors.New("replaced")
	}
	return nil
}

func sameRows(t *testing.T, got, want []string) {
	t.Helper()
	slices.Sort(got)
	slices.Sort(want)
	for i := range max(len(got), len(want)) {
		if i >= min(len(got), len(want)) || got[i] != want[i] {
			t.Fatalf("got %d rows, want %d; they differ from %q, which should be %q", len(got), len(want), got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
		}
	}
}
