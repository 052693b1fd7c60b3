package engine

import (
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestOperatorsSeeTheirWholeTable: an operator that was added downstream of a table, or whose filter
// had changed, got retractions of rows that it had never counted, without a word.
func TestOperatorsSeeTheirWholeTable(t *testing.T) {
	t.Parallel()
	const latest = "  latest: {from: some, table: {key: value}}\n"
	const counts = "  last: {from: part, aggregate: {by: [key], compute: {n: count()}}}"
	for name, c := range map[string]struct{ was, is string }{
		"added": {
			latest + "  last: {from: latest, filter: value > 3}",
			latest + "  part: {from: latest, filter: value > 3}\n" + counts},
		"another filter": {
			latest + "  part: {from: latest, filter: value > 3}\n" + counts,
			latest + "  part: {from: latest, filter: value > 12}\n" + counts},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "added" {
				testseed.Slow(t)
			}
			r := rebuiltRun{t: t, rng: rand.New(rand.NewPCG(testseed.Get(t), 0)), cluster: newCluster(t), dir: t.TempDir()}
			partitions := r.prepare()
			r.run("changed", c.was, nil, r.written)

			p, err := open(Options{Graph: r.graph("changed", c.is), Cluster: r.cluster, StateDir: r.dir + "/changed", Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			var loss *StateLossError
			if err := errors.Join(p.Run(t.Context()), p.Close()); !errors.As(err, &loss) || loss.Lost[0].Fate != StateRebuilt {
				t.Fatalf("the run ended with %v, want a refusal that offers a rebuild", err)
			}

			r.write(partitions)
			r.run("changed", c.is, []string{"last"}, r.written)
			r.write(partitions)
			r.run("changed", c.is, nil, r.written)
			r.run("new", c.is, nil, r.written)
			if got, want := r.table("changed_out"), r.table("new_out"); !maps.Equal(got, want) || len(want) == 0 {
				t.Errorf("the table has\n%v, want\n%v", got, want)
			}
		})
	}
}
