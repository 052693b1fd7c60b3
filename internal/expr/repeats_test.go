package expr

import (
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

// A result or a fault that is computed once for equal values is the one that the interpreter gives each row.
func TestRepeatedValuesEqualRows(t *testing.T) {
	r := newRand(t)
	d, schema := &data{r: r}, mustSchema(t, randomColumns...)
	repeating := func(distinct, rows int) *columnar.Batch {
		few, b := d.batch(schema, distinct), d.batch(schema, rows)
		picked := make([]int32, rows)
		for i := range picked {
			picked[i] = int32(r.Intn(distinct))
		}
		for k, c := range schema.Columns {
			column := columnar.NewBuffer(c.Type, rows)
			column.Gather(few.Cols[k], picked)
			b.Cols[k] = column.Array()
		}
		return b
	}
	for _, text := range []string{
		`reduce(1 .. im % 25, #acc * #, 1)`, `im == nil or any(1 .. im % 5, idiv(6, # - 3) > 0)`, `regex_extract(sn, "(\\w+)") ?? "none"`,
		`float(regex_replace(sn, "a", "1"))`, `join(map(split(s, ""), upper(#) + "."), "-")`, `string([pn.a])`, `string([yn, yn])`, `string({m: mn * 2})`, `string([atn])`,
	} {
		p, err := compile(text, schema, Options{})
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		e := p.New()
		for range 10 {
			checkModes(t, p, e, repeating(1+r.Intn(8), 400+r.Intn(200)))
		}
		if !e.shares || e.pause > 0 || p.Mode() != Columns {
			t.Errorf("%s was evaluated for every row", text)
		}
		checkLeaks(t, p, repeating(5, 400))
		for range 3 {
			checkModes(t, p, e, repeating(100, 100))
		}
	}
}

func TestDistinctValuesPauseTheSearch(t *testing.T) {
	schema, batches := benchBatches(t, benchBatch)
	p, err := compile(`regex_extract(user, "[1-9]+")`, schema, Options{})
	if err != nil {
		t.Fatal(err)
	}
	e := p.New()
	results(t, p, e, batches[0], Columns)
	if e.pause != repeatPause {
		t.Errorf("the search pauses for %d batches, want %d", e.pause, repeatPause)
	}
}
