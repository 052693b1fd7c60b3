//go:build unix

package binlog_test

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// lax lets a session store every value that a table can hold.
const lax = "SET sql_mode = 'NO_BACKSLASH_ESCAPES,ALLOW_INVALID_DATES'"

// fill creates a table with a column for each sample, and more.
func (s *server) fill(table string, samples []sample, more string) {
	var definitions, names, rows []string
	for i, sample := range samples {
		definitions, names = append(definitions, fmt.Sprintf("c%d %s NULL", i, sample.typ)), append(names, fmt.Sprint("c", i))
	}
	for id := range sampleRows {
		row := []string{strconv.Itoa(id)}
		for _, sample := range samples {
			row = append(row, sample.values[id%len(sample.values)])
		}
		rows = append(rows, "("+strings.Join(row, ", ")+")")
	}
	s.run(lax, "DROP TABLE IF EXISTS test."+table,
		"CREATE TABLE test."+table+" (id int PRIMARY KEY, "+strings.Join(definitions, ", ")+more+") CHARSET utf8mb4",
		"INSERT INTO test."+table+" (id, "+strings.Join(names, ", ")+") VALUES "+strings.Join(rows, ", "))
}

func (s *server) columns(table string) []mysqlconn.Column {
	t, err := s.root.Table(s.Context(), named(table))
	s.check(err)
	return t.Columns
}

// texts copies canonical texts, and gives a float one spelling.
func texts(columns []mysqlconn.Column, cells [][]byte) (row []string) {
	for i, cell := range cells {
		text := string(cell)
		if kind := columns[i].Kind; cell == nil {
			text = "NULL"
		} else if kind == mysqlconn.Float || kind == mysqlconn.Double {
			f, _ := strconv.ParseFloat(text, 64)
			text = fmt.Sprint(f)
		}
		row = append(row, text)
	}
	return row
}

func (s *server) selected(columns []mysqlconn.Column, from string) (rows [][]string) {
	var list []string
	for _, c := range columns {
		list = append(list, c.Select())
	}
	s.check(s.root.Scan(s.Context(), "SELECT "+strings.Join(list, ", ")+" FROM test."+from, func(cells [][]byte) error {
		rows = append(rows, texts(columns, cells))
		return nil
	}))
	return rows
}

// images returns the rows of an event.
func images(rows binlog.Rows, columns []mysqlconn.Column) (all [][]string, err error) {
	layout, err := rows.Table.Layout(columns)
	if err == nil && (layout.Missing != nil || layout.Retyped != nil || layout.Widened) {
		err = fmt.Errorf("missing %v, retyped %v, widened %v", layout.Missing, layout.Retyped, layout.Widened)
	}
	for more := err == nil; more; {
		var before, after [][]byte
		before, after, more, err = rows.Next(layout)
		for _, cells := range [][][]byte{before, after} {
			if cells != nil {
				all = append(all, texts(columns, cells))
			}
		}
	}
	return all, err
}

func (s *server) logged(from binlog.Set, columns []mysqlconn.Column) (rows [][]string) {
	for e, err := range s.events(from) {
		if s.check(err); e.Kind == binlog.Change {
			some, err := images(e.Rows, columns)
			s.check(err)
			rows = append(rows, some...)
		}
	}
	return rows
}

func (s *server) compare(columns []mysqlconn.Column, got, want [][]string) {
	if s.Helper(); len(got) != len(want) {
		s.Fatalf("got %d rows, want %d", len(got), len(want))
	}
	for i, c := range columns {
		for row := range got {
			if got[row][i] != want[row][i] || c.Unreadable != "" {
				s.Errorf("%s %.40s %s %s, row %d:\n got %.600q\nwant %.600q", c.Name, c.TypeName, c.Collation, c.Unreadable, row, got[row][i], want[row][i])
				break
			}
		}
	}
}

func (s *server) compress(on bool) {
	s.run(fmt.Sprint(s.either("SET binlog_transaction_compression = ", "SET GLOBAL log_bin_compress_min_len = 10, GLOBAL log_bin_compress = "), on))
}

func testTypes(s *server) {
	defer s.compress(false)
	for seed := range testseed.Range(2) {
		s.Log("seed", seed)
		s.compress(seed%2 == 0)
		from := s.inspect().Executed
		s.fill("types", samples(s.db.Version, seed), ", nothing char(0) DEFAULT '', hidden int DEFAULT 7 INVISIBLE, kept int AS (id + 1) STORED, computed text AS (CONCAT('é', id)) VIRTUAL"+
			s.either(", INDEX ((id * 2))", ", hashed blob UNIQUE"))
		columns := s.columns("types")
		inserted := s.selected(columns, "types ORDER BY id")
		s.run("UPDATE test.types SET id = id + 100 ORDER BY id")
		want, updated := slices.Clone(inserted), s.selected(columns, "types ORDER BY id")
		for i := range inserted {
			want = append(want, inserted[i], updated[i])
		}
		s.run("DELETE FROM test.types ORDER BY id")
		s.compare(columns, s.logged(from, columns), append(want, updated...))
	}
}

func testLargeRow(s *server) {
	s.run("CREATE TABLE test.large (a longblob, b int)")
	from, columns := s.inspect().Executed, s.columns("large")
	for _, compressed := range []bool{true, false} {
		s.compress(compressed)
		s.run("INSERT INTO test.large VALUES (REPEAT('0123456789abcdefg', 1 << 20), 7)")
	}
	want := []string{strings.Repeat("0123456789abcdefg", 1<<20), "7"}
	s.compare(columns, s.logged(from, columns), [][]string{want, want})
	s.run("DROP TABLE test.large", "FLUSH BINARY LOGS")
}

// Each literal must split an index where ORDER BY has its value.
func testOrder(s *server) {
	noKey := regexp.MustCompile(`text|blob|json|geometry|point|vector|\(''|set\('l64`)
	for seed := range testseed.Range(1) {
		for some := range slices.Chunk(slices.DeleteFunc(samples(s.db.Version, seed), func(s sample) bool { return noKey.MatchString(s.typ) }), 50) {
			var indexes strings.Builder
			for i := range some {
				fmt.Fprintf(&indexes, ", INDEX (c%d)", i)
			}
			s.fill("sorted", some, indexes.String())
			for _, c := range s.columns("sorted")[1:] {
				s.checkOrder(c)
			}
		}
	}
}

func (s *server) checkOrder(c mysqlconn.Column) {
	from := fmt.Sprintf("sorted FORCE INDEX (%s) WHERE %[1]s", c.Name)
	groups := s.selected([]mysqlconn.Column{c}, from+" IS NOT NULL GROUP BY "+c.Name+" ORDER BY "+c.Name)
	for i, group := range groups {
		if i > 3 && i < len(groups)-3 && i%5 != 0 {
			continue
		}
		literal, previous := c.Literal(group[0]), c.Literal(groups[max(i-1, 0)][0])
		count := "(SELECT COUNT(DISTINCT " + c.Name + ") FROM test." + from
		got, err := s.root.Row(s.Context(), fmt.Sprintf("SELECT %s > %s), %[1]s = %[2]s), (%[2]s, 0) > (%s, 0), %[3]s > %[2]s", count, literal, previous))
		if want := []int{len(groups) - i - 1, 1, min(i, 1), 0}; fmt.Sprint(got) != fmt.Sprint(want) {
			s.Errorf("%.40s %s: %.99s after %.99s: got %v, %v, want %v", c.TypeName, c.Collation, literal, previous, got, err, want)
			return
		}
	}
	plan := s.row("EXPLAIN FORMAT=TRADITIONAL SELECT id FROM test." + from + " > " + c.Literal(groups[len(groups)/2-1][0]))
	if !slices.Contains(plan, "range") && c.Labels == nil { // the servers have no ranges of labels
		s.Errorf("%s %s has the plan %q", c.TypeName, c.Collation, plan)
	}
}
