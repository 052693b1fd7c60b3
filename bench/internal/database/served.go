package database

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/internal/wait"
)

// servedYAML keeps the last row of each account, and a small result beside them.
const servedYAML = `pipeline: millrace_bench
sources:
  changes: {topic: changes, schema: {id: int64, region: string, owner: string, total: int64}, table: {key: id}}
operators:
  regions: {from: changes, aggregate: {by: region, compute: {accounts: count()}}}
sinks:
  accounts: {from: changes, topic: accounts}
  regions: {from: regions, topic: regions}
`

const (
	regions = 50
	// A hundred accounts change ten times a second.
	updatedRows = 100
	updateEvery = 100 * time.Millisecond
)

// served is a running pipeline and a session with it.
type served struct {
	*lab
	pid     int
	brokers string
	session *pgconn.PgConn
}

// serve starts the pipeline, and waits until it has all accounts.
func (l *lab) serve() *served {
	s := &served{lab: l, brokers: l.freeAddress()}
	address := l.freeAddress()
	l.write("pipeline.yaml", servedYAML)
	l.background("run", "pipeline.yaml", "--data", "data", "--listen", s.brokers, "--sql-listen", address,
		"--admin-listen", l.freeAddress(), "--registry-listen", "none", "--sync", "os", "--query-timeout", "10m")
	url := "postgres://bench@" + address + "/millrace_bench?sslmode=disable"
	l.await("0", "psql", "-XAt", url, "-c", "SELECT count(*) FROM accounts")
	if l.err != nil {
		return s
	}
	s.pid, s.session = l.running[0].Process.Pid, l.connect(url)
	l.err = cmp.Or(l.err, s.produce(func(w *bufio.Writer) {
		for id := range l.rows {
			writeAccount(w, id, initialTotal(id))
		}
	}))
	for l.err == nil && l.ask(s.session, "SELECT sum(accounts) FROM regions") != fmt.Sprintf("[[%d]]", l.rows) {
		time.Sleep(time.Second)
	}
	return s
}

// initialTotal differs for all accounts, so that the top ten have no ties.
func initialTotal(id int) int { return id * 7919 % 100_000_007 }

func writeAccount(w io.Writer, id, total int) {
	fmt.Fprintf(w, `{"id":%d,"region":"region-%d","owner":"owner-%[1]d","total":%[3]d}`+"\n", id, id%regions, total)
}

// produce sends what write writes to the pipeline's input.
func (s *served) produce(write func(*bufio.Writer)) error {
	cmd := s.prepare(s.program, "produce", "changes", "--brokers", s.brokers)
	in, err := cmd.StdinPipe()
	if err = cmp.Or(err, cmd.Start()); err != nil {
		return err
	}
	buffered := bufio.NewWriter(in)
	write(buffered)
	if err := cmp.Or(buffered.Flush(), in.Close(), cmd.Wait()); err != nil {
		return fmt.Errorf("produce: %w\n%s", err, cmd.Stderr)
	}
	return nil
}

// update changes accounts until ctx ends.
func (s *served) update(ctx context.Context) error {
	return s.produce(func(w *bufio.Writer) {
		for wait.For(ctx, updateEvery) == nil {
			for range updatedRows {
				writeAccount(w, rand.IntN(s.rows), rand.IntN(1e8))
			}
			_ = w.Flush() // produce has the error
		}
	})
}

// fillAccounts gives PostgreSQL the pipeline's results.
func (l *lab) fillAccounts() {
	l.psql(fmt.Sprintf(`CREATE TABLE millrace_bench.accounts AS SELECT i AS id, 'region-' || i %% %d AS region, 'owner-' || i AS owner,
		i * 7919 %% 100000007 AS total FROM generate_series(0::bigint, %d - 1) i`, regions, l.rows),
		"CREATE TABLE millrace_bench.regions AS SELECT region, count(*) AS accounts FROM millrace_bench.accounts GROUP BY region",
		"ALTER TABLE millrace_bench.accounts ADD PRIMARY KEY (id)", "ALTER TABLE millrace_bench.regions ADD PRIMARY KEY (region)",
		"VACUUM ANALYZE millrace_bench.accounts, millrace_bench.regions", "CHECKPOINT")
}

// updatePostgres is served.update for PostgreSQL.
func (l *lab) updatePostgres(ctx context.Context) error {
	conn, err := pgconn.Connect(context.Background(), l.url)
	if err != nil {
		return err
	}
	defer conn.Close(context.Background())
	for err == nil && wait.For(ctx, updateEvery) == nil {
		err = conn.Exec(context.Background(), fmt.Sprintf(`UPDATE millrace_bench.accounts SET total = random() * 1e8
			WHERE id = ANY (ARRAY(SELECT (random() * %d)::bigint FROM generate_series(1, %d)))`, l.rows, updatedRows)).Close()
	}
	return err
}

// during calls measure while update runs.
func (l *lab) during(update func(context.Context) error, measure func()) {
	if l.err != nil {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	var updating sync.WaitGroup
	var err error
	updating.Go(func() { err = update(ctx) })
	measure()
	stop()
	updating.Wait()
	l.err = cmp.Or(l.err, err)
}

func (l *lab) connect(url string) (conn *pgconn.PgConn) {
	if l.err == nil {
		conn, l.err = pgconn.Connect(context.Background(), url)
	}
	return conn
}

// ask returns the rows of a query as text.
func (l *lab) ask(conn *pgconn.PgConn, query string) string {
	if l.err != nil {
		return ""
	}
	result := conn.ExecParams(context.Background(), query, nil, nil, nil, nil).Read()
	l.err = result.Err
	return fmt.Sprintf("%s", result.Rows)
}
