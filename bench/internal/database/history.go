package database

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/internal/wait"
)

// historyYAML takes the name of a table, and the options of its aggregate. The table seen shows how far the pipeline is.
const historyYAML = `pipeline: millrace_bench
sources:
  changes: {topic: changes, schema: {customer: int64, at: timestamp(s), price: int64}, event_time: {field: at, out_of_order: 0s}}
operators:
  %[1]s: {from: changes, aggregate: {by: customer, %[2]s compute: {orders: count(), revenue: sum(price)}}}
  seen: {from: changes, aggregate: {compute: {orders: count()}}}
sinks:
  %[1]s: {from: %[1]s, topic: %[1]s}
  seen: {from: seen, topic: seen}
`

const (
	hourlyCustomers = 10_000
	firstHour       = 1767225600 // 2026-01-01, in Unix seconds
	// catchUpLimit is how long the pipeline can take to start and to read its input.
	catchUpLimit = 20 * time.Minute
)

// A history is a table with an order of each customer in each hour, both in a pipeline with default settings and in PostgreSQL.
//
// Live orders are free. They rewrite rows of the last hour but change no revenue, so answers can be compared while they arrive.
type history struct {
	served
	table            string
	aggregate        string   // options for historyYAML
	indexes          []string // PostgreSQL's, as lists of columns
	customers, hours int

	sqlAddress, adminAddress string
	peer                     *pgconn.PgConn
	orders                   int // sent so far
	asked                    int // questions so far
}

func hourlyHistory(rows int) *history {
	return &history{
		table:     "hourly",
		aggregate: "window: {tumbling: 1h}, emit: on_change,",
		indexes:   []string{"window_start, customer", "customer, window_start"},
		customers: hourlyCustomers,
		hours:     rows / hourlyCustomers,
	}
}

func totalsHistory(keys int) *history {
	return &history{table: "totals", indexes: []string{"customer"}, customers: keys, hours: 1}
}

// run fills both sides and calls measure. Then it checks that both have had the same live orders.
func (h *history) run(l lab, measure func(*history)) error {
	return l.run(func(l *lab) {
		h.served = served{lab: l, brokers: l.freeAddress()}
		h.sqlAddress, h.adminAddress = l.freeAddress(), l.freeAddress()
		l.write("pipeline.yaml", fmt.Sprintf(historyYAML, h.table, h.aggregate))
		h.start()
		h.during(h.fillPostgres(*l), h.fill)
		h.peer = l.connect(l.url)
		if l.err != nil {
			return
		}
		defer h.peer.Close(context.Background())
		l.ask(h.peer, "SET search_path = millrace_bench")
		l.ask(h.peer, "SET TimeZone = 'UTC'")
		l.ask(h.peer, "SET max_parallel_workers_per_gather = 0") // so that one process has all the time
		measure(h)
		h.awaitOrders()
		if got := l.ask(h.peer, "SELECT sum(orders) FROM "+h.table); l.err == nil && got != fmt.Sprintf("[[%d]]", h.orders) {
			l.err = fmt.Errorf("the pipeline has %d orders, and PostgreSQL has %s", h.orders, got)
		}
	})
}

// start returns when the pipeline runs and has all orders. It asks no query, so no rows are held yet.
func (h *history) start() {
	h.background("run", "pipeline.yaml", "--data", "data", "--quiet", "--listen", h.brokers, "--sql-listen", h.sqlAddress,
		"--admin-listen", h.adminAddress, "--registry-listen", "none")
	if h.err != nil {
		return
	}
	h.pid = h.running[0].Process.Pid
	h.awaitOrders()
	h.session = h.connect("postgres://bench@" + h.sqlAddress + "/millrace_bench?sslmode=disable")
}

func (h *history) restart() {
	if h.err != nil {
		return
	}
	h.err = h.session.Close(context.Background())
	h.stop()
	h.start()
}

// awaitOrders waits until the pipeline has committed all orders that were sent.
func (h *history) awaitOrders() {
	for began := time.Now(); h.err == nil; time.Sleep(200 * time.Millisecond) {
		got, err := h.get("pipelines/millrace_bench/tables/seen", "orders")
		if err == nil && (h.orders == 0 || got == fmt.Sprintf("[[%d]]", h.orders)) {
			return
		}
		ended := time.Since(began) > time.Second && peakMiB(h.pid) == 0 // a new process has no memory either
		if ended || time.Since(began) > catchUpLimit {
			h.err = cmp.Or(err, fmt.Errorf("the pipeline has %s of %d orders", got, h.orders))
		}
	}
}

func (h *history) fill() {
	h.err = h.produce(func(w *bufio.Writer) {
		for hour := range h.hours {
			for customer := range h.customers {
				h.order(w, customer, hour, (customer*7919+hour*31)%100_003)
			}
		}
	})
	h.awaitOrders()
}

func (h *history) order(w io.Writer, customer, hour, price int) {
	fmt.Fprintf(w, `{"customer":%d,"at":%d,"price":%d}`+"\n", customer, firstHour+3600*hour, price)
	h.orders++
}

// fillPostgres returns a function that creates the pipeline's table. It has its own lab, so that it can run beside fill.
func (h *history) fillPostgres(l lab) func(context.Context) error {
	commands := []string{"SET maintenance_work_mem = '256MB'", fmt.Sprintf(`CREATE UNLOGGED TABLE millrace_bench.%s AS
		SELECT customer, to_timestamp(%d + 3600 * hour) AS window_start, to_timestamp(%[2]d + 3600 * (hour + 1)) AS window_end,
		1::bigint AS orders, (customer * 7919 + hour * 31) %% 100003 AS revenue
		FROM (SELECT i / %[3]d AS hour, i %% %[3]d AS customer FROM (SELECT generate_series(0::bigint, %[4]d - 1) AS i) numbers) orders`,
		h.table, firstHour, h.customers, h.rowCount())}
	for _, columns := range h.indexes {
		commands = append(commands, fmt.Sprintf("CREATE UNIQUE INDEX ON millrace_bench.%s (%s)", h.table, columns))
	}
	return func(context.Context) error {
		l.psql(append(commands, "VACUUM ANALYZE millrace_bench."+h.table)...)
		return l.err
	}
}

func (h *history) rowCount() int { return h.customers * h.hours }

// update sends the same live orders to both sides until ctx ends.
func (h *history) update(ctx context.Context) error {
	conn, err := pgconn.Connect(context.Background(), h.url)
	if err != nil {
		return err
	}
	defer conn.Close(context.Background())
	produceErr := h.produce(func(w *bufio.Writer) {
		for err == nil && wait.For(ctx, updateEvery) == nil {
			var customers []string
			stride := h.customers / updatedRows // no customer comes twice, which UPDATE would count once
			for i := range updatedRows {
				customer := i*stride + rand.IntN(stride)
				h.order(w, customer, h.hours-1, 0)
				customers = append(customers, strconv.Itoa(customer))
			}
			_ = w.Flush() // produce has the error
			err = conn.Exec(context.Background(), fmt.Sprintf("UPDATE millrace_bench.%s SET orders = orders + 1 WHERE window_start = '%s' AND customer IN (%s)",
				h.table, timeOf(h.hours-1, 0), strings.Join(customers, ", "))).Close()
		}
	})
	return cmp.Or(err, produceErr)
}

// timeOf returns a time some seconds after the start of an hour of the history, in RFC 3339.
func timeOf(hour, seconds int) string {
	return time.Unix(int64(firstHour+3600*hour+seconds), 0).UTC().Format(time.RFC3339)
}

// get returns a column of the rows at a path of the console's API, in the form that ask returns.
func (h *history) get(path, column string) (string, error) {
	response, err := http.Get("http://" + h.adminAddress + "/v1/" + path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return "", err
	}
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", response.Status, body)
	}
	var answer struct{ Rows []map[string]json.RawMessage }
	if err := json.Unmarshal(body, &answer); err != nil {
		return "", err
	}
	var rows [][][]byte
	for _, row := range answer.Rows {
		rows = append(rows, [][]byte{row[column]})
	}
	return fmt.Sprintf("%s", rows), nil
}
