//go:build unix

package database

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// reporting is a copy whose pipeline also runs a SELECT over two of its tables. The source's own answer is the right one.
type reporting struct {
	*copying
	brokers string
	query   string
	orders  int
}

func newReporting(c *copying, brokers string) *reporting {
	r := &reporting{copying: c, brokers: brokers, query: "SELECT city, sum(total) AS revenue FROM orders o JOIN users u ON u.id = o.buyer GROUP BY city"}
	c.source.must(`CREATE TABLE users (id int PRIMARY KEY, city text, zip text, age int);
		INSERT INTO users VALUES (0, 'lima', '007', 20), (1, 'oslo', '7', 31), (2, 'lima', '10', NULL), (3, 'rome', '07', 53);
		CREATE TABLE orders (id int PRIMARY KEY, buyer int, total decimal(16,2), items int, tip int)`)
	c.edit("sinks:\n", `  users: {from: shop.users, schema: {id: int64, city: string|null, zip: string|null, age: int64|null}, table: id}
  orders: {from: shop.orders, schema: {id: int64, buyer: int64|null, total: decimal(2)|null, items: int64|null}, table: id}
operators:
  sums: {sql: "`+r.query+`"}
sinks:
  report: {from: sums, topic: report}
`)
	r.write()
	return r
}

// write inserts, updates and deletes orders, and changes a user.
func (r *reporting) write() {
	var rows []string
	for range 6 {
		r.orders++
		rows = append(rows, fmt.Sprintf("(%d, %d, %[1]d.10, %[3]d, %[1]d)", r.orders, r.orders%5, r.orders%3))
	}
	r.source.must("INSERT INTO orders (id, buyer, total, items, tip) VALUES "+strings.Join(rows, ", "),
		fmt.Sprint("UPDATE orders SET total = total + 0.07, buyer = (buyer + 1) % 5 WHERE id = ", r.orders/2),
		fmt.Sprint("DELETE FROM orders WHERE id = ", r.orders/3),
		fmt.Sprintf("UPDATE users SET city = 'c%d', age = age + 1 WHERE id = 3", r.orders))
}

// answers compares what `millrace query` returns with the source's result of r.query.
func (r *reporting) answers(query string) error {
	out, said, err := rig.Millrace(r, "query", query, "-o", "csv", "--brokers", r.brokers)
	if err == nil {
		err = sameElements(strings.Fields(strings.ReplaceAll(out, ",", "|"))[1:], strings.Fields(r.source.must(r.query)))
	}
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", query, err, said)
	}
	return nil
}

// awaitExact waits for the pipeline's result, and for that of the same query over the tables' topics.
func (r *reporting) awaitExact() {
	r.Helper()
	overTopics := strings.NewReplacer("orders o", `"shop.orders" o`, "users u", `"shop.users" u`).Replace(r.query)
	for _, query := range []string{"reports:report", overTopics} {
		r.until(func() error { return r.answers(query) })
	}
}

// resume starts the worker. If it stops before the result is right, the flags that it has printed must be enough.
func (r *reporting) resume() {
	r.Helper()
	r.start("--brokers", r.brokers)
	r.until(func() error {
		if r.worker.Ended() {
			return nil
		}
		return r.answers("reports:report")
	})
	if r.worker.Ended() {
		remedies := regexp.MustCompile(`--rebuild-state [\w.,]*\w`).FindAllString(r.worker.Output(), -1)
		r.start(strings.Fields(strings.Join(remedies, " ") + " --brokers " + r.brokers)...)
	}
	r.until(func() error { return r.answers("reports:report") })
	r.write()
	r.awaitExact()
}

// trim deletes the outboxes' records, and the source's log as far as a stopped pipeline has read it.
func (r *reporting) trim() {
	for _, topic := range []string{"copy", "topics"} {
		rig.Must(r, "topic", "trim", "reports.outbox."+topic, "--before", "end", "--brokers", r.brokers)
	}
	if r.source.pg != nil {
		r.source.must("SELECT pg_switch_wal()", "CHECKPOINT")
	} else {
		r.source.purgeBinlog()
	}
}

// purgeBinlog removes all files but a new one. A file stays while it has readers.
func (s *server) purgeBinlog() {
	file, _, _ := strings.Cut(s.must("FLUSH LOCAL BINARY LOGS", "SHOW MASTER STATUS"), "|")
	rig.Until(s.t, func() error {
		if files := s.must("PURGE BINARY LOGS TO '"+file+"'", "SHOW BINARY LOGS"); strings.Contains(files, "\n") {
			return fmt.Errorf("the server still has %q", files)
		}
		return nil
	})
}

func TestAQueryIsEditedAfterATrim(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		r := newReporting(c, rig.StartNode(c, "--sync", "os").Brokers)
		c.file += "  topics: {from: shop, topic: 'shop.{table}'}\n"
		r.resume()
		for _, edit := range [][]string{
			{" FROM", ", max(age) AS oldest, sum(items) AS items FROM"},                           // columns that the join has not stored
			{"sum(items)", "sum(tip)", "items: int64|null", "items: int64|null, tip: int64|null"}, // one that the source has not read
			{"SELECT city", "SELECT zip, rank() OVER (ORDER BY sum(total)) AS place", " JOIN", " LEFT JOIN",
				"GROUP BY city", "WHERE total > (SELECT avg(total) FROM orders o) GROUP BY zip"},
		} {
			c.awaitCurrent()
			c.stop()
			r.trim()
			r.write()
			replacer := strings.NewReplacer(edit...)
			c.file, r.query = replacer.Replace(c.file), replacer.Replace(r.query)
			r.resume()
		}
		c.awaitCurrent()
	}, "postgres-postgres", "mariadb-postgres")
}
