//go:build unix

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/conformance/changefeed"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/postgres"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

func TestMain(m *testing.M) { rig.Main(m) }

// database is one of a server, for one test.
type database struct {
	t       *testing.T
	server  *rig.Postgres
	version int
	name    string // also its pipeline's
	user    string
	proxy   string // the port through which connections go, if not the server's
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
	return "postgres://" + user + "@127.0.0.1:" + cmp.Or(db.proxy, db.server.Port) + "/" + db.name
}

// slot returns the default slot of a tap.
func (db *database) slot() string {
	return fmt.Sprintf("millrace_%s_%08x", db.name, crc32.ChecksumIEEE([]byte(db.name+"/"+db.name+"/"+db.user)))
}

// withNames replaces SLOT and PUBLICATION in a statement by those of the database's only tap.
func (db *database) withNames(sql string) string {
	return strings.NewReplacer("SLOT", db.slot(), "PUBLICATION", db.must("select pubname from pg_publication")[0]).Replace(sql)
}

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
	*changefeed.Tap
	*observer
	t      *testing.T
	db     *database
	reader connectors.Reader
}

// tap plans a source from more options of the verb, and the keys beside it.
func (db *database) tap(options, keys string, services ...any) *tap {
	db.t.Helper()
	p := &tap{Tap: changefeed.NewTap(db.name), t: db.t, db: db}
	p.observer = &observer{log: p.Tap, uid: connectors.NewUID()}
	for _, service := range append(services, p.observer) {
		p.Env = p.Env.WithService(service)
	}
	p.edit(options, keys)
	db.t.Cleanup(p.stop)
	return p
}

// edit replaces the source's declaration, and keeps its position.
func (p *tap) edit(options, keys string) {
	p.t.Helper()
	p.stop()
	if err := p.Declare("postgres", p.db.urlOf(p.db.user), options, keys); err != nil {
		p.t.Fatal(err)
	}
}

func (p *tap) check() error { return p.Plan.Check(p.t.Context(), p.Env) }

// interrupt closes the reader. The next read opens another at the position.
func (p *tap) interrupt() {
	if p.reader != nil {
		_ = p.reader.Close()
		p.reader = nil
	}
}

func (p *tap) stop() {
	if p.interrupt(); p.Source != nil {
		_ = p.Source.Close()
	}
}

// step reads once, and commits.
func (p *tap) step() (err error) {
	ctx := p.t.Context()
	if p.reader == nil {
		if p.reader, err = p.Source.Open(ctx, connectors.Split{}, p.Pos); err != nil {
			return err
		}
	}
	read, err := p.reader.Read(ctx)
	if err != nil {
		return err
	}
	p.Record(read)
	return p.reader.Committed(ctx, p.Pos)
}

// readUntil reads until done, or the first error.
func (p *tap) readUntil(done func() bool) error {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), testwait.Limit)
	defer cancel()
	for ctx.Err() == nil {
		if err := p.step(); err != nil || done() {
			return err
		}
	}
	p.t.Fatalf("still waiting after %d events, at %s; reported: %s", len(p.Events), p.Pos, p.Reported())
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
	p.until(func() bool { return p.Last.Loaded })
}

// expect catches up, and compares the events since its last call.
func (p *tap) expect(want ...string) {
	p.t.Helper()
	if p.catchUp(); !slices.Equal(p.Events, want) {
		p.t.Fatalf("got\n%.3000s\nwant\n%.3000s", strings.Join(p.Events, "\n"), strings.Join(want, "\n"))
	}
	p.Events = nil
}

// expectGap reads until the source stops with a text.
func (p *tap) expectGap(text string) {
	p.t.Helper()
	if err := p.readUntil(func() bool { return false }); !errors.Is(err, connectors.ErrOutOfRange) || !strings.Contains(err.Error(), text) {
		p.t.Fatalf("got %v, want a gap with %q", err, text)
	}
}

// observer is a tap's Health and Ownership.
type observer struct {
	log       io.Writer
	uid       connectors.UID
	replaced  atomic.Bool
	backlog   atomic.Int64
	onConnect func() // runs once a session has its snapshot, and before it reads from it
}

func (o *observer) Outage(err error) {
	if err != nil {
		fmt.Fprintln(o.log, "outage:", err)
	} else if o.onConnect != nil {
		o.onConnect()
	}
}

func (o *observer) Backlog(bytes int64) { o.backlog.Store(bytes) }
func (o *observer) Snapshot(rows, total int64) {
	fmt.Fprintf(o.log, "snapshot %d of %d\n", rows, total)
}
func (o *observer) UID(context.Context) (connectors.UID, error) { return o.uid, nil }

func (o *observer) Confirm(context.Context) error {
	if o.replaced.Load() {
		return errors.New("replaced")
	}
	return nil
}

func sameRows(t *testing.T, got, want []string) {
	t.Helper()
	if err := changefeed.Difference(got, want); err != nil {
		t.Fatal(err)
	}
}
