package builtin

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/operatortest"
)

func TestTrailingWindowsWithPeers(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range testseed.Size(4, 12) {
		last, length := []string{"3s", "unlimited"}[i%2], []int64{3e6, math.MaxInt32}[i%2]
		c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "k: int64, v: int64"), Config: operatortest.Config{"by": "k",
			"window": operatortest.Config{"last": last, "peers": true}, "compute": operatortest.Map{{"n", "count()"}, {"p", "previous(v)"}, {"m", "exact_percentile(v, 50)"}}}}
		at := int64(0)
		for range 150 {
			at += rng.Int64N(9) / 8 * 5e5
			c.Rows = append(c.Rows, operatortest.Row{Values: []any{rng.IntN(3), rng.IntN(100)}, At: at})
		}
		for j, r := range c.Rows {
			var values []int
			var previous any
			for k, other := range c.Rows {
				if other.Values[0] != r.Values[0] || other.At > r.At || other.At <= r.At-length {
					continue
				}
				values = append(values, other.Values[1].(int))
				if k < j {
					previous = other.Values[1]
				}
			}
			c.Want = append(c.Want, showAll(r.Values[0], r.Values[1], len(values), previous, interpolated(values, 50), fmt.Sprint("@", r.At)))
		}
		operatortest.Test(t, c)
	}
}

// Peers fill several batches, and the sum overflows only on the way to the last of them.
func TestManyPeers(t *testing.T) {
	for _, budget := range []int64{0, rigUnlimited} {
		r := newTableRig(t, operatortest.Case{Spec: aggregateSpec, Config: operatortest.Config{
			"window": operatortest.Config{"last": "1s", "peers": true}, "compute": operatortest.Map{{"s", "sum(v)"}}}}, budget)
		r.send(0, 0, slices.Repeat([]rigRow{{v: 1e18}}, 2500))
		r.send(0, 0, slices.Repeat([]rigRow{{v: -1e18}}, 2500))
		r.commit()
		r.advance(1, 1)
		checkRigRows(t, "the result", r.out, rigOutput{"0 0 1000000000000000000 0 ": 2500, "0 0 -1000000000000000000 0 ": 2500})
	}
}

func TestPeersNeedLast(t *testing.T) {
	for kind, length := range map[string]any{"last_rows": 3, "tumbling": "1s", "session": "1s"} {
		_, err := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, rigSchema), Config: operatortest.Config{
			"window": operatortest.Config{kind: length, "peers": true}, "compute": operatortest.Map{{"n", "count()"}}}}.TryPlan()
		if err == nil || !strings.Contains(err.Error(), "peers applies only to a window with last") {
			t.Errorf("%s: %v", kind, err)
		}
	}
}
