package sinktest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// CopyTarget is a target of many tables that commit one by one.
type CopyTarget struct {
	Spec *connectors.SinkSpec
	Env  connectors.Env
	// Sink returns the sink's keys in YAML.
	Sink func(template, options string) string
	// Read returns the rows of each table as JSON objects.
	Read func(schema string) map[string][]string
	// Remove drops a table behind the sink's back.
	Remove func(schema, table string)
	// BackUp, if set, returns a function that sets a table back to its present state.
	BackUp func(schema, table string) (restore func())
	// Renames is set if the target follows renames and drops.
	Renames bool
}

// Copies tests a sink of many tables, with deliveries that end anywhere, are interrupted and are repeated.
func Copies(t *testing.T, target CopyTarget) {
	tests := map[string]func(*copying){"random": followsMigrations, "removed": refillsRemovedCopies, "suspended": suspendsTables, "mended": retriesSuspendedTables,
		"ahead": followsARestoredLog, "partition": removesAPartitionAlone}
	if target.Renames {
		tests["dropped"] = keepsWhatIsDropped
	}
	if target.BackUp != nil {
		tests["restored"] = refillsRestoredCopies
	}
	for seed := range testseed.Explore(1) {
		for name, test := range tests {
			name = fmt.Sprint(name, "_", seed)
			t.Run(name, func(t *testing.T) {
				c := &copying{T: t, target: target, schema: name, node: "copy", random: rand.New(rand.NewPCG(seed, 0))}
				c.startAfresh()
				defer func() { _ = c.sink.Close() }()
				test(c)
			})
		}
	}
}

// Iceberg's sink panicked at a delivery that only removed a partition, if the copy kept a dropped column.
func removesAPartitionAlone(c *copying) {
	t := c.create("t", 1, 2, 3)
	c.settle()
	t.dropColumn(1)
	c.settle()
	t.remove(1)
	c.expectEqual()
}

func followsMigrations(c *copying) {
	c.create("t0", 1, 2, 3)
	c.create("t1")
	for range testseed.Size(12, 30) {
		for range 1 + c.random.IntN(12) {
			c.changeAtRandom(c.tables[c.random.IntN(len(c.tables))])
		}
		c.expectEqual()
		c.idle()
		if c.events != nil {
			c.Fatal("an idle sink has asked for a snapshot")
		}
	}
}

func (c *copying) changeAtRandom(t *sourceTable) {
	table, column := fmt.Sprint("t", c.random.IntN(3)), []string{"b", "c", "d.e"}[c.random.IntN(3)]
	freeTable := !slices.ContainsFunc(c.tables, func(t *sourceTable) bool { return t.Name == table })
	freeColumn := !slices.ContainsFunc(t.Columns, func(c dbcopy.Column) bool { return c.Name == column })
	i, key := c.random.IntN(len(t.Columns)), c.random.IntN(6)
	switch n := c.random.IntN(20); {
	case n == 0 && freeTable:
		c.create(table, key)
	case n == 1 && freeTable:
		t.rename(table)
	case n == 2 && t != c.tables[0]:
		a, b := t.Name, c.tables[0].Name
		t.rename("aside")
		c.tables[0].rename(a)
		t.rename(b)
	case n == 3:
		t.drop()
		c.create(t.Name, key)
	case (n == 4 || n == 5) && freeColumn:
		t.addColumn(column, n == 4)
	case n == 6 && i > 0:
		t.dropColumn(i)
	case n == 7 && freeColumn:
		t.edit().Columns[i].Name = column
		t.emit(dbcopy.Define)
	case n == 8:
		a, b := &t.edit().Columns[i], &t.Columns[key%len(t.Columns)]
		a.Name, b.Name = b.Name, a.Name
		t.snapshot()
	case n == 9:
		t.retype(i)
	case n == 10:
		clear(t.rows)
		t.emit(dbcopy.Truncate)
	case n == 11: // a snapshot that is abandoned
		t.retype(i)
		c.events[len(c.events)-1].Kind = dbcopy.Suspend
		delete(t.rows, key)
		t.retype(i)
	case n == 12:
		delete(t.rows, key)
		t.snapshot()
	case n == 13:
		delete(t.rows, key)
		t.emit(dbcopy.Change, key)
	case n == 14 || n == 15:
		t.remove(key)
	default:
		t.set(key)
	}
}

func keepsWhatIsDropped(c *copying) {
	t := c.create("t", 1, 2)
	t.addColumn("secret", true)
	c.expect(map[string]string{"t": "a:4 id:1 secret:7, a:5 id:2 secret:7"})
	t.edit().Excluded = []int{7}
	t.dropColumn(2)
	t.dropColumn(1)
	t.set(1)
	t.set(3)
	kept := "a__dropped:4 id:1, a__dropped:5 id:2, id:3"
	c.expect(map[string]string{"t": kept})
	t.addColumn("a", false)
	c.settle()
	t.retype(1)
	c.expect(map[string]string{"t": kept})

	c.startAfresh()
	t = c.create("t")
	t.dropColumn(1)
	c.events = nil
	for key := 1; key <= 3; key++ {
		t.fill(key)
	}
	t.snapshot()
	c.expect(map[string]string{"t": kept})
	t.retype(0)
	c.expect(map[string]string{"t": t.String(), "t__dropped": kept})
	t.drop()
	want := map[string]string{"t__dropped_2": t.String(), "t__dropped": kept}
	c.expect(want)

	c.options = "drops: apply"
	c.restart()
	t = c.create("t", 1)
	other := c.create("other", 1)
	c.settle()
	t.dropColumn(1)
	other.drop()
	want["t"] = "id:1"
	c.expect(want)
}

func refillsRemovedCopies(c *copying) {
	t := c.create("t", 1, 2)
	c.expectEqual()
	snapshot := t.Snapshot
	c.restart()
	t.addColumn("b", false)
	t.set(3)
	c.expectEqual()
	if t.Snapshot != snapshot {
		c.Error("a restart or a column of nulls has taken a snapshot")
	}
	c.target.Remove(c.schema, "t")
	t.set(4)
	c.expectEqual()
	c.target.Remove(c.schema, "t")
	c.restart()
	c.expectEqual()
}

func refillsRestoredCopies(c *copying) {
	t := c.create("t", 1)
	c.expectEqual()
	restore := c.target.BackUp(c.schema, "t")
	t.set(2)
	c.expectEqual()
	restore()
	t.set(3)
	c.expectEqual()
	restore = c.target.BackUp(c.schema, "t")
	t.set(4)
	c.expectEqual()
	restore()
	c.restart()
	c.expectEqual()
	restore = c.target.BackUp(c.schema, "t")
	t.set(5)
	c.expectEqual()
	restore()
	c.idle()
	c.expectEqual()
}

// A table that was newer than the log's backup stayed suspended, since its name was "already the copy" of itself.
func followsARestoredLog(c *copying) {
	old := c.create("old", 1)
	c.expectEqual()
	delivered, found := c.delivered, c.found
	old.set(2)
	c.create("new", 1, 2)
	c.expectEqual()

	c.outbox, c.tables = c.outbox[:delivered], c.tables[:1]
	c.delivered, c.found = delivered, found
	c.restart()
	old.set(2)
	c.create("new", 2, 3)
	c.expectEqual()
}

func retriesSuspendedTables(c *copying) {
	c.create("t", 1)
	c.expectEqual()
	c.node = "another"
	c.startAfresh()
	t := c.create("t", 2)
	c.settle()
	snapshot := t.Snapshot
	for range 5 {
		c.idle()
	}
	c.expectSuspended("this sink has not written it")
	if t.Snapshot != snapshot {
		c.Error("the table was read again while its name was taken")
	}
	c.target.Remove(c.schema, "t")
	c.idle()
	c.expectEqual()

	// Each target refuses one of these names. Except for a topic, only a snapshot shows that.
	t = c.create("a/b", 1)
	c.events = nil
	t.edit().Columns[1].Name = "_version"
	t.snapshot()
	c.expectSuspended("rename")
	var retries []int
	for minute := 1; minute <= 9; minute++ {
		c.idle()
		if c.events != nil {
			retries = append(retries, minute)
		}
		c.settleWith(false)
	}
	var want []int
	if c.target.Renames {
		want = []int{1, 2, 4, 8}
	}
	if !slices.Equal(retries, want) {
		c.Errorf("snapshots at the minutes %v, want %v", retries, want)
	}
}

func suspendsTables(c *copying) {
	t, other := c.create("t", 1), c.create("other")
	c.expectEqual()
	last := t.String()
	t.edit().Key = nil
	t.snapshot()
	t.set(2)
	other.set(1)
	c.expectSuspended("table public.t is suspended: it has no key")
	c.expect(map[string]string{"t": last, "other": other.String()})
	t.edit().Key = []int{0}
	t.snapshot()
	c.expectEqual()

	other.edit().Schema = "archive"
	other.rename("t")
	other.set(2)
	c.expectSuspended("is already the copy of public.t")
	other.rename("other")
	c.expectEqual()

	c.node = "another"
	c.startAfresh()
	c.create("t", 5)
	c.expectSuspended("--rebuild-state another")
	c.link.TakesOver = true
	c.restart()
	c.create("other")
	c.expectEqual()
}
