package differential

import (
	"context"
	"fmt"
	"math/rand/v2"
)

// op is a request that was drawn. Run has the answer as a text in which nothing is left
// that may differ: ids are names, leader epochs and times of the clock are gone.
type op struct {
	name string
	run  func(context.Context, *side) string
}

// names are those of a sequence's topics, groups and transactions. They begin with a prefix of its own,
// since sequences may share a broker.
type names struct{ prefix string }

func (n names) kept() string { return n.prefix + "keep" }

// groups are those that requests name. Transactions commit offsets for the last one only,
// which is never deleted: kfake keeps what a transaction holds when its group is deleted,
// and Kafka does not.
func (n names) groups() []string { return []string{n.prefix + "g0", n.prefix + "g1", n.prefix + "g2"} }

// drawer has the values from which requests are made: few, so that they meet.
type drawer struct {
	*rand.Rand
	names
}

func (d drawer) topic() string    { return fmt.Sprintf("%st%d", d.prefix, d.IntN(4)) }
func (d drawer) partition() int32 { return int32(d.IntN(3)) }
func (d drawer) offset() int64    { return int64(d.IntN(16)) - 1 }
func (d drawer) generation() int  { return d.IntN(len(generations)) }
func (d drawer) group() string    { return d.groups()[d.IntN(3)] }
func (d drawer) deleted() string  { return d.groups()[d.IntN(2)] }
func (d drawer) txn() string      { return fmt.Sprintf("%sx%d", d.prefix, d.IntN(2)) }
func (d drawer) timestamp() int64 { return 1_700_000_000_000 + int64(d.IntN(8)) }
func (d drawer) rarely() bool     { return d.IntN(12) == 0 }
func (d drawer) isolation() int8  { return int8(d.IntN(2)) }
func (d drawer) producer() string { return fmt.Sprintf("p%d", d.IntN(2)) }
func (d drawer) recordCount() int { return d.IntN(3) + 1 }

// mix is what a family of sequences draws from.
type mix struct {
	prefix    string                                          // of its names
	sequences int                                             // in a run without flags
	prepare   func(s *side, ctx context.Context, seed uint64) // may be nil
	kinds     []kind
}

type kind struct {
	weight int
	draw   func(drawer) op
}

// logRequests are those of topics, transactions and consumer groups. Those that change data come up more often.
var logRequests = mix{prefix: "s", sequences: 16, kinds: []kind{
	{6, createTopic}, {1, deleteTopic}, {2, createPartitions}, {3, deleteRecords}, {3, alterTopic}, {3, describeTopic},
	{10, produce}, {10, produceIdempotent}, {12, produceInTransaction}, {8, endTransaction}, {3, initProducer}, {3, initTransaction},
	{5, commitInTransaction}, {12, fetch}, {8, listOffsets}, {3, offsetForEpoch},
	{6, commit}, {6, fetchOffsets}, {6, join}, {6, syncGroup}, {6, heartbeat}, {3, leave}, {2, deleteGroup}, {2, deleteOffsets},
	{3, describeGroup}, {2, listGroups}, {2, describeTransaction}, {2, describeProducers},
}}

// draw picks a request.
func (m mix) draw(d drawer) op {
	total := 0
	for _, k := range m.kinds {
		total += k.weight
	}
	n := d.IntN(total)
	for _, k := range m.kinds {
		if n -= k.weight; n < 0 {
			return k.draw(d)
		}
	}
	panic("unreachable")
}
