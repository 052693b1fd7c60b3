package engine

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

func memBatch(rows ...memRow) *columnar.Batch {
	b := &columnar.Batch{Schema: memSchema, Rows: len(rows)}
	var cols []*columnar.Buffer
	for _, c := range memSchema.Columns {
		cols = append(cols, columnar.NewBuffer(c.Type, len(rows)))
	}
	for _, r := range rows {
		cols[0].AppendString(r.key)
		cols[1].AppendInt64(r.value)
		cols[2].AppendInt64(r.at)
	}
	for _, c := range cols {
		b.Cols = append(b.Cols, c.Array())
	}
	return b
}

// TestTrial: the same rows come out, and the same are late, in any order and whatever
// crashes.
func TestTrial(t *testing.T) {
	t.Parallel()
	epochs := []struct {
		rows    []memRow
		advance int64
		want    string // sums by window's end, and late rows
	}{
		{rows: []memRow{{"a", 1, 100}, {"b", 2, 900}, {"a", 4, 1400}, {"a", 8, 950}}, want: "[] []"},
		{rows: []memRow{{"b", 16, 1600}, {"a", 32, 300}, {"c", 64, 1100}}, want: "[a 1000 9 b 1000 2] [a 32 1970-01-01T00:00:00.0003Z]"},
		{advance: 2500, want: "[a 2000 4 b 2000 16 c 2000 64] []"},
		{rows: []memRow{{"c", 128, 1999}}, want: "[] [c 128 1970-01-01T00:00:00.001999Z]"},
	}
	for seed := range uint64(10) {
		for crash := NoCrash; crash <= AfterCommit; crash++ {
			sinks := map[string]*collector{}
			trial, err := OpenTrial(t.Context(), TrialOptions{
				Graph: newTestGraph("trial", &memSource{}).graph, RowByRow: seed == 1, Seed: seed / 2,
				Sink: func(n *dsl.Node) connectors.AfterCommitSink {
					sinks[n.Name] = &collector{}
					return sinks[n.Name]
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			for i, e := range epochs {
				if err := trial.Rows("mem", memBatch(e.rows...)); err != nil {
					t.Fatal(err)
				}
				if e.advance > 0 {
					trial.Advance("mem", e.advance)
				}
				if err := trial.Epoch(t.Context(), crash); err != nil {
					t.Fatal(err)
				}
				if got := fmt.Sprint(sinks["out"].sorted(), sinks["late_out"].sorted()); got != e.want {
					t.Errorf("seed %d, crash %d, epoch %d: %s, want %s", seed, crash, i, got, e.want)
				}
				for _, s := range sinks {
					s.rows = nil
				}
			}
			if err := trial.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}
