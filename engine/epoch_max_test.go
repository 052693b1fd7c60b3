package engine

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
)

// The source is so much faster than the operator that its whole backlog would fit into the first epoch's inboxes.
func TestEpochMaxHoldsInABacklog(t *testing.T) {
	const perRow, epochMax, tasks = 20 * time.Microsecond, 20 * time.Millisecond, 2
	inCluster(t, func(t *testing.T, cluster client.Cluster) {
		src := &memSource{splits: rowsFor(5, 2, 50_000), step: 100}
		g := newTestGraph("paced", src)
		g.graph.Options.EpochMax = epochMax
		g.graph.Options.EpochWithoutOutput = epochMax
		var rows atomic.Int64
		g.op.fail = func(string, int64) error {
			rows.Add(1)
			time.Sleep(perRow)
			return nil
		}
		var epochs []int64
		p := openPipeline(t, g, spying{cluster, func(req kmsg.Request) {
			if _, ends := req.(*kmsg.EndTxnRequest); ends {
				epochs = append(epochs, rows.Swap(0))
			}
		}}, t.TempDir())
		defer p.Close()
		if err := p.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(g.sums.sorted(), closedSums(src.splits)) {
			t.Error("the sums differ")
		}
		fitting := int64(tasks * epochMax / perRow)
		if median := slices.Sorted(slices.Values(epochs))[len(epochs)/2]; median < fitting/3 || median > 2*fitting {
			t.Errorf("%d rows fit into an epoch, but they had %v", fitting, epochs)
		}
	})
}
