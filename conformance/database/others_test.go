//go:build unix

package database

import (
	"database/sql"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/testkit/icebergtest"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// otherTarget is a target that commits table by table.
type otherTarget struct {
	sink     string
	read     func() (map[string][]string, error) // the rows of each table as JSON objects
	topics   bool                                // old tables stay, and few names are legal
	rawBytes bool                                // not in base64
}

// TestSeededHistoriesInOtherTargets is TestSeededHistories with three sinks at once, and without the sum.
func TestSeededHistoriesInOtherTargets(t *testing.T) {
	t.Parallel()
	for seed := range testseed.Explore(1) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			eachCopy(t, func(c *copying) { runHistory(c, seed) }, postgres, mariadb)
		})
	}
}

func TestInfinityInOtherTargets(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, "")
	c.source.must("CREATE TABLE t (id int PRIMARY KEY, day date, at timestamp, n numeric(9,2), wide numeric(30,2), x float8)",
		"INSERT INTO t VALUES (1, '2020-01-02', '2020-01-02 03:04:05', 1.5, 2.5, 3.5)")
	awaitEqual := c.startWithOtherTargets(rig.StartNode(t, "--sync", "os").Brokers)
	for _, change := range []string{"INSERT INTO t (id) VALUES (2)", "UPDATE t SET day = 'infinity', at = '-infinity', n = 'NaN' WHERE id = 2", "UPDATE t SET x = CASE id WHEN 1 THEN 'NaN'::float8 ELSE '-Infinity' END"} {
		c.source.must(change)
		awaitEqual()
	}
	// A wide number always travels as text, so the source does not notice its NaN.
	c.source.must("UPDATE t SET wide = 'NaN'")
	c.awaitOutput("(?s)(t is suspended: the target cannot hold a row: column wide.*){2}")
}

// At full size, the log and the topics are in Apache Kafka.
func TestCascadesInOtherTargets(t *testing.T) {
	t.Parallel()
	c := newCopy(t, mysql8, "")
	c.source.must(`CREATE TABLE a (id int PRIMARY KEY, n decimal(30,2)); INSERT a VALUES (1, 1.5), (2, 2.5), (3, NULL);
		CREATE TABLE b (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES a (id) ON DELETE CASCADE ON UPDATE CASCADE); INSERT b VALUES (1), (2), (3);
		CREATE TABLE c (id int PRIMARY KEY, b int, FOREIGN KEY (b) REFERENCES b (id) ON DELETE SET NULL ON UPDATE CASCADE); INSERT c VALUES (1, 1), (2, 2)`)
	var brokers string
	if testseed.Size(0, 1) == 1 {
		brokers = kafka.Start(t, kafka.Options{Brokers: 1}).Plain[0]
	} else {
		brokers = rig.StartNode(t, "--sync", "os").Brokers
	}
	awaitEqual := c.startWithOtherTargets(brokers)
	c.source.must("BEGIN; DELETE FROM a WHERE id = 1; UPDATE a SET id = 7 WHERE id = 2; COMMIT")
	awaitEqual()
	c.worker.Kill()
	c.source.must("ALTER TABLE a MODIFY n varchar(40); RENAME TABLE c TO d; INSERT d VALUES (3, 3)")
	c.start("--brokers", brokers)
	awaitEqual()
}

// A copy that was restored between two runs lacked its last rows, since its position was committed only every minute.
func TestRestoredCopyInOtherTargets(t *testing.T) {
	t.Parallel()
	c, lake := newCopy(t, postgres, ""), icebergtest.Start()
	t.Cleanup(lake.Close)
	c.file += fmt.Sprintf(`  lake: {from: shop, iceberg: {%s, tables: "shop.{table}", roll: 100ms}}`, lake.Options())
	target := otherTarget{read: func() (map[string][]string, error) { return lake.Tables("shop"), nil }}
	c.source.must("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
	c.start()
	c.awaitOther(target)
	backup := lake.Table("shop.t")
	c.source.must("INSERT INTO t VALUES (2)")
	c.awaitOther(target)
	c.stop()
	lake.SetTable("shop.t", backup)
	c.start()
	c.awaitOther(target)
}

// A new type replaced a ClickHouse table, and lost what the user had added to it.
func TestAdditionsStayInOtherTargets(t *testing.T) {
	t.Parallel()
	c, house := newCopy(t, postgres, ""), startClickHouse(t)
	c.file += fmt.Sprintf(`  house: {from: shop, clickhouse: {url: %q, tables: "db.{table}"}}`, house)
	target := otherTarget{read: house.tables}
	expect := func(query string, want ...string) {
		t.Helper()
		if got, err := house.lines(query); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s: got %q (%v), want %q", query, got, err, want)
		}
	}
	c.source.must("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)")
	c.start()
	c.awaitOther(target)
	for i, addition := range []string{"ADD COLUMN note String DEFAULT 'mine'", "ADD INDEX mine n TYPE set(9)", "MODIFY SETTING old_parts_lifetime = 9", ""} {
		if addition != "" {
			expect("ALTER TABLE t " + addition)
		}
		c.source.must(fmt.Sprintf("ALTER TABLE t ALTER n TYPE numeric(9, %d) USING n + 1", i+1))
		c.awaitOther(target)
	}
	expect("SHOW TABLES LIKE 't%' FORMAT TabSeparatedRaw", "t", "t__dropped", "t__dropped_2", "t__dropped_3")
	expect("SELECT note FROM t__dropped FORMAT TabSeparatedRaw", "mine")
	c.awaitOutput("stay in t__dropped_3")
}

// startWithOtherTargets starts the worker, and waits for all three copies. It returns that wait.
func (c *copying) startWithOtherTargets(brokers string) (awaitEqual func()) {
	targets := slices.Collect(maps.Values(c.addOtherTargets(brokers, "")))
	c.start("--brokers", brokers)
	c.awaitOther(targets...)
	return func() { c.awaitOther(targets...) }
}

func (c *copying) awaitOther(targets ...otherTarget) {
	c.Helper()
	c.until(func() (all error) {
		for _, target := range targets {
			if err := target.difference(c.source, func(string) bool { return false }); err != nil {
				all = errors.Join(all, fmt.Errorf("%s: %w", target.sink, err))
			}
		}
		return all
	})
}

// addOtherTargets adds the sinks to the file.
func (c *copying) addOtherTargets(brokers, options string) map[string]otherTarget {
	lake := icebergtest.Start()
	c.Cleanup(lake.Close)
	connection, err := kgo.NewClient(kgo.SeedBrokers(brokers))
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(connection.Close)
	log, house := client.New(client.FromKgo(connection), client.Options{}), startClickHouse(c.T)
	targets := map[string]otherTarget{
		"lake": {sink: fmt.Sprintf(`iceberg: {%s, tables: "shop.{table}", roll: 500ms, %s}`, lake.Options(), options),
			read: func() (map[string][]string, error) { return lake.Tables("shop"), nil }},
		"house": {sink: fmt.Sprintf(`clickhouse: {url: %q, tables: "db.{table}", %s}`, house, options), read: house.tables, rawBytes: true},
		"topics": {sink: `topic: "shop.{table}"`, topics: true,
			read: func() (map[string][]string, error) { return sinktest.Topics(c, log, "shop") }},
	}
	for name, target := range targets {
		c.file += fmt.Sprintf("  %s: {from: shop, %s}\n", name, target.sink)
	}
	return targets
}

// difference compares all tables that the target can have, except those to skip.
func (o otherTarget) difference(source *server, skip func(table string) bool) error {
	want, err := source.tables()
	if err != nil {
		return err
	}
	got, err := o.read()
	if err != nil {
		return err
	}
	maps.DeleteFunc(want, func(table string, _ columnTypes) bool { return skip(table) || o.topics && !topicname.Valid(table) })
	maps.DeleteFunc(got, func(table string, _ []string) bool {
		return skip(table) || onlyInTarget.MatchString(table) || o.topics && want[table] == nil
	})
	if err := sameElements(slices.Collect(maps.Keys(got)), slices.Collect(maps.Keys(want))); err != nil {
		return fmt.Errorf("tables: %w", err)
	}
	for table, types := range want {
		rows, err := source.contents(table, types, nil)
		if err != nil {
			return err
		}
		for i, object := range got[table] {
			got[table][i] = o.line(object, types)
		}
		if err := sameElements(got[table], rows); err != nil {
			return fmt.Errorf("rows of %q: %w", table, err)
		}
	}
	return nil
}

// line returns a row as server.contents does, followed by any member that it should not have.
func (o otherTarget) line(object string, types columnTypes) (line string) {
	var row map[string]any
	decoder := json.NewDecoder(strings.NewReader(object))
	decoder.UseNumber()
	if decoder.Decode(&row) != nil {
		return object
	}
	for _, name := range slices.Sorted(maps.Keys(types)) {
		value := sql.NullString{String: o.asInSource(fmt.Sprint(row[name]), types[name]), Valid: row[name] != nil}
		line += name + "=" + canonical(value, types[name], "") + " "
	}
	for name := range row {
		if types[name] == "" && !onlyInTarget.MatchString(name) {
			line += "and " + name
		}
	}
	return line
}

func (o otherTarget) asInSource(text, typ string) string {
	if (typ == "bytea" || typ == "varbinary") && !o.rawBytes {
		raw, _ := base64.StdEncoding.DecodeString(text)
		text = string(raw)
	}
	switch {
	case typ == "bytea":
		return `\x` + hex.EncodeToString([]byte(text))
	case typ == "boolean":
		return fmt.Sprintf("%.1s", text)
	case strings.Contains(typ, "time"):
		return strings.NewReplacer("T", " ", "Z", "").Replace(text)
	}
	return text
}

// clickHouse is the URL of a server with the database db.
type clickHouse string

func startClickHouse(t *testing.T) clickHouse {
	python := install.Python(t)
	port, dir := rig.FreePort(t), t.TempDir()
	rig.Start(t, "clickhouse", func() *exec.Cmd { return exec.Command(python, "../sinks/clickhouse.py", port, dir) })
	rig.AwaitPort(t, "127.0.0.1:"+port)
	return clickHouse("http://127.0.0.1:" + port)
}

func (h clickHouse) tables() (map[string][]string, error) {
	names, err := h.lines("SHOW TABLES FORMAT TabSeparatedRaw")
	tables := map[string][]string{}
	for _, name := range names {
		if err == nil && !onlyInTarget.MatchString(name) {
			tables[name], err = h.lines(fmt.Sprintf("SELECT * EXCEPT (_version, _deleted) FROM %q FINAL SETTINGS output_format_json_quote_denormals = 1 FORMAT JSONEachRow", name))
		}
	}
	return tables, err
}

func (h clickHouse) lines(query string) ([]string, error) {
	response, err := http.Post(string(h), "text/plain", strings.NewReader(query))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", query, text)
	}
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' }), err
}

// otherDifference skips tables without a key, and those that MySQL's cascades leave behind until their next snapshot.
func (h *seededHistory) otherDifference() error {
	skip := func(table string) bool {
		return slices.ContainsFunc(h.app.all, func(t *appTable) bool {
			return t.name == h.source.quote(table) && t.key == "" || t.name == table && t.parent != nil && h.source.my != nil
		})
	}
	for name, target := range h.others {
		if err := target.difference(h.source, skip); err != nil {
			return fmt.Errorf("sink %s: %w", name, err)
		}
	}
	return nil
}
