package builtin

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// naiveJoin is SQL's join of two inputs with the columns k, id and v, on k or on nothing.
type naiveJoin struct {
	keep         string
	where, cross bool
}

func (j naiveJoin) testCase(t *testing.T) operatortest.Case {
	schema := operatortest.Schema(t, "k: int64|null, id: int64, v: int64|null")
	c := operatortest.Case{Spec: joinSpec, Schemas: []*columnar.Schema{schema, schema}, Want: []string{},
		Config: operatortest.Config{"on": operatortest.Config{"columns": "k"}, "keep": j.keep, "prefix": "r_"}}
	if j.cross {
		c.Config["on"] = operatortest.Config{"columns": []string{}}
	}
	if j.where {
		c.Config["where"] = "v < r_v"
	}
	return c
}

func randomJoinRow(rng *rand.Rand, id int) []any {
	return []any{[]any{nil, 1, 2, 3, 4}[rng.IntN(5)], id, []any{nil, 1, 2, 3, 4, 5}[rng.IntN(6)]}
}

func (j naiveJoin) matches(l, r []any) bool {
	return (j.cross || l[0] != nil && l[0] == r[0]) && (!j.where || l[2] != nil && r[2] != nil && l[2].(int) < r[2].(int))
}

// text returns a result. One of the rows can be nil.
func (j naiveJoin) text(l, r []any) string {
	switch {
	case j.keep == "matched" || j.keep == "unmatched":
		r = nil
	case r == nil:
		r = make([]any, 3)
	case l == nil && j.cross:
		l = make([]any, 3)
	case l == nil:
		l = []any{r[0], nil, nil}
	}
	if r != nil && !j.cross {
		r = r[1:]
	}
	var values []string
	for _, v := range slices.Concat(l, r) {
		values = append(values, show(v))
	}
	return strings.Join(values, " ")
}

// results returns those of a row of an input, given the rows of the other that it can meet. Pairs come
// with the index of the partner, other results with -1.
func (j naiveJoin) results(input int, row []any, others [][]any, emit func(text string, partner int)) {
	ordered := func(other []any) (l, r []any) {
		if input == 1 {
			return other, row
		}
		return row, other
	}
	met := false
	for i, other := range others {
		if j.matches(ordered(other)) {
			if met = true; j.keep != "matched" && j.keep != "unmatched" {
				emit(j.text(ordered(other)), i)
			}
		}
	}
	outer := j.keep == "full" || j.keep == []string{"left", "right"}[input] || j.keep == "unmatched" && input == 0
	if !met && outer || met && j.keep == "matched" && input == 0 {
		emit(j.text(ordered(nil)), -1)
	}
}

func TestJoinOfStreamsWithConditions(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	joins := []naiveJoin{{keep: "matched"}, {keep: "unmatched"}}
	for _, keep := range []string{"inner", "left", "right", "full", "matched", "unmatched"} {
		joins = append(joins, naiveJoin{keep: keep, where: true})
	}
	for _, j := range slices.Repeat(joins, testseed.Size(1, 5)) {
		c, reach := j.testCase(t), [2]int64{rng.Int64N(2_000_000), rng.Int64N(3_000_000)}
		c.Config["within"] = operatortest.Config{"before": fmt.Sprint(reach[0], "us"), "after": fmt.Sprint(reach[1], "us")}
		c.OutOfOrder = 500_000
		for id := range 150 {
			c.Rows = append(c.Rows, operatortest.Row{Values: randomJoinRow(rng, id), Input: rng.IntN(2), Split: rng.Int32N(2), At: int64(id)*100_000 - rng.Int64N(500_000)})
		}
		for _, row := range c.Rows {
			var others [][]any
			var times []int64
			for _, o := range c.Rows {
				if o.Input != row.Input && o.At >= row.At-reach[row.Input] && o.At <= row.At+reach[1-row.Input] {
					others, times = append(others, o.Values), append(times, o.At)
				}
			}
			j.results(row.Input, row.Values, others, func(text string, partner int) {
				if partner < 0 {
					c.Want = append(c.Want, fmt.Sprint(text, " @", row.At))
				} else if row.Input == 0 {
					c.Want = append(c.Want, fmt.Sprint(text, " @", max(row.At, times[partner])))
				}
			})
		}
		t.Run(fmt.Sprint(j), func(t *testing.T) { operatortest.Test(t, c) })
	}
}

// changingTable draws changes of a table, by the columns in key.
type changingTable struct {
	key  []string
	rows map[string][]any
}

// change replaces or deletes a random row. It returns the old row and the new one, of which one can be nil.
func (c *changingTable) change(rng *rand.Rand) (old, now []any) {
	now, key := randomJoinRow(rng, rng.IntN(8)), ""
	for _, name := range c.key {
		key += show(now[slices.Index([]string{"k", "id"}, name)]) + " "
	}
	if c.rows == nil {
		c.rows = map[string][]any{}
	}
	if old, c.rows[key] = c.rows[key], now; old != nil && rng.IntN(4) == 0 {
		delete(c.rows, key)
		return old, nil
	}
	return old, now
}

// changeRows is change as the rows of a computed table.
func (c *changingTable) changeRows(rng *rand.Rand, input int) (rows []operatortest.Row) {
	old, now := c.change(rng)
	for i, values := range [][]any{old, now} {
		if values != nil {
			rows = append(rows, operatortest.Row{Values: values, Input: input, Back: i == 0})
		}
	}
	return rows
}

func (c *changingTable) all() [][]any { return slices.Collect(maps.Values(c.rows)) }

// TestJoinWithRowsOfATable joins a stream with tables whose key is on, has more columns, or has others. The
// table has versions, or is computed.
func TestJoinWithRowsOfATable(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range testseed.Size(8, 64) {
		table, versions := changingTable{key: [][]string{{"k"}, {"k", "id"}, {"id"}, {}}[i%4]}, i%8 < 3
		j := naiveJoin{keep: []string{"inner", "left", "right", "matched", "unmatched"}[rng.IntN(5)], where: rng.IntN(3) > 0, cross: len(table.key) == 0 || rng.IntN(5) == 0}
		c, stream := j.testCase(t), 0
		if j.keep == "right" {
			stream = 1
		}
		c.Tables, c.Changes, c.Config["lateness"] = make([]*operators.Table, 2), versions, "20us"
		c.Tables[1-stream] = &operators.Table{Key: table.key}
		// A row that waits for the next step of a burst meets a lookup's table as it is by then.
		bursts := !versions && !strings.HasSuffix(j.keep, "matched") && len(table.key) > 0 && (j.cross || i%4 > 0)
		for at := range int64(150) {
			switch {
			case bursts && at >= 75 || !bursts && rng.IntN(2) == 0:
				row := operatortest.Row{Values: randomJoinRow(rng, int(at)), Input: stream, At: at, Split: rng.Int32N(2)}
				c.Rows = append(c.Rows, row)
				j.results(stream, row.Values, table.all(), func(text string, _ int) { c.Want = append(c.Want, fmt.Sprint(text, " @", at)) })
			case !versions:
				c.Rows = append(c.Rows, table.changeRows(rng, 1-stream)...)
			default:
				old, now := table.change(rng)
				row := operatortest.Row{Values: now, Input: 1 - stream, At: at}
				if now == nil { // a delete has only the key
					if row.Values, row.Back = []any{old[0], old[1], nil}, true; table.key[0] != "k" {
						row.Values[0] = nil
					}
				}
				c.Rows = append(c.Rows, row)
			}
		}
		t.Run(fmt.Sprint(j, table.key, versions), func(t *testing.T) { operatortest.Test(t, c) })
	}
}

func TestJoinOfTablesWithConditions(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	// The result's key includes on, as it does behind the gather that precedes a sink.
	k, id, both, none := []string{"k"}, []string{"id"}, []string{"k", "id"}, []string{}
	for _, of := range slices.Repeat([]struct {
		naiveJoin
		left, right []string
	}{
		{naiveJoin{"inner", true, false}, both, k},
		{naiveJoin{"left", true, false}, both, k},
		{naiveJoin{"right", true, false}, k, both},
		{naiveJoin{"inner", false, true}, id, none},
		{naiveJoin{"left", true, true}, id, none},
		{naiveJoin{"inner", true, true}, none, none},
		{naiveJoin{"inner", false, false}, both, both},
		{naiveJoin{"inner", true, false}, both, both},
		{naiveJoin{"inner", true, true}, k, id},
		{naiveJoin{"left", false, false}, k, both},
		{naiveJoin{"left", true, true}, id, k}, // a pair whose r_k is null has the key of the unmatched row
		{naiveJoin{"right", true, false}, id, id},
		{naiveJoin{"full", true, false}, k, k},
		{naiveJoin{"full", false, false}, id, k},
		{naiveJoin{"full", true, true}, none, id},
		{naiveJoin{"matched", false, false}, k, id},
		{naiveJoin{"matched", true, false}, both, id},
		{naiveJoin{"unmatched", false, false}, both, k},
		{naiveJoin{"unmatched", true, false}, both, id},
		{naiveJoin{"unmatched", true, true}, id, id},
		{naiveJoin{"matched", false, true}, none, id},
	}, testseed.Size(1, 8)) {
		c, tables := of.testCase(t), [2]changingTable{{key: of.left}, {key: of.right}}
		c.Tables, c.NoEventTime = []*operators.Table{{Key: of.left}, {Key: of.right}}, true
		for range 120 {
			input := rng.IntN(2)
			c.Rows = append(c.Rows, tables[input].changeRows(rng, input)...)
		}
		for input := range tables {
			for _, row := range tables[input].rows {
				of.results(input, row, tables[1-input].all(), func(text string, partner int) {
					if of.keep == "full" && partner < 0 {
						text += []string{" left", " right"}[input]
					} else if of.keep == "full" {
						text += " both"
					}
					if partner < 0 || input == 0 {
						c.Want = append(c.Want, text)
					}
				})
			}
		}
		t.Run(fmt.Sprint(of), func(t *testing.T) { operatortest.Test(t, c) })
	}
}

// A pair for which the condition fails is reported once, and is no match.
func TestJoinConditionThatFails(t *testing.T) {
	byK := &operators.Table{Key: []string{"k"}}
	for name, tables := range map[string][]*operators.Table{"streams": nil, "stream and table": {nil, byK}, "tables": {byK, byK}} {
		for keep, want := range map[string]string{"left": "1 1 6 null null", "unmatched": "1 1 6"} {
			c := naiveJoin{keep: keep}.testCase(t)
			c.Tables, c.Changes, c.NoEventTime, c.Config["where"] = tables, true, name == "tables", "v % r_v == 0"
			if tables == nil {
				c.Config["within"] = operatortest.Config{"apart": "1s"}
			}
			c.Want, c.Rows = nil, []operatortest.Row{{Values: []any{1, 2, 0}, Input: 1}, {Values: []any{1, 1, 6}}}
			got := operatortest.Run(t, c)
			if len(got) != 2 || !strings.HasPrefix(got[0], "errors: 1 1 6 ") || strings.TrimSuffix(got[1], " @0") != want {
				t.Errorf("%s, keep: %s: %q, want an error and %q", name, keep, got, want)
			}
			if name != "tables" {
				operatortest.Test(t, c)
			}
		}
	}
}

func TestJoinConditionFaults(t *testing.T) {
	type config = operatortest.Config
	byK, byID, none := &operators.Table{Key: []string{"k"}}, &operators.Table{Key: []string{"id"}}, config{"columns": []string{}}
	for _, of := range []struct {
		tables []*operators.Table
		config config
		want   string
	}{
		{[]*operators.Table{nil, byK}, config{"where": "v < r_w"}, `unknown column "r_w"`},
		{[]*operators.Table{nil, byK}, config{"where": "v + r_v"}, "bool"},
		{[]*operators.Table{nil, byK}, config{"keep": "matched", "prefix": "", "where": "k > 0"}, ""},
		{[]*operators.Table{nil, byK}, config{"keep": "matched", "prefix": "", "where": "v > 0"}, `both sides have a column "v"; add a prefix`},
		{[]*operators.Table{byID, {}}, config{}, "the right table has no key"},
		{[]*operators.Table{{}, byK}, config{"keep": "matched"}, "the left table has no key"},
		{[]*operators.Table{byK, {}}, config{"keep": "matched"}, ""},
		{nil, config{"on": none, "within": config{"apart": "1s"}}, "a join of two streams needs a column in on"},
	} {
		c := naiveJoin{keep: "inner"}.testCase(t)
		c.Tables = of.tables
		maps.Copy(c.Config, of.config)
		if _, err := c.TryPlan(); (err == nil) != (of.want == "") || err != nil && !strings.Contains(err.Error(), of.want) {
			t.Errorf("%v: %v, want %s", of.config, err, of.want)
		}
	}
}
