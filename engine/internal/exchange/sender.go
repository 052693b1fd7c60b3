package exchange

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// Sender is one chain's end of an exchange. It diverts late rows, encodes keys, and copies each row
// to the task that owns the key's state partition.
//
// It batches per task, not per state partition: two large batches are cheaper than sixteen small
// ones. Columns that the operator does not read are not copied and arrive as nil.
type Sender struct {
	Node  *dsl.Node // the operator
	Index int       // the index under which the inboxes know this sender

	// Disorder returns by how many microseconds Batch.Before trails the event time that the rows' split has reached.
	Disorder func() int64

	TableWatermark int64 // table changes take effect no earlier
	Snapshot       bool  // table changes are valid from the beginning of time
	KeepsTimes     bool  // the rows are out of their split's order, so RisingTimes must not apply

	Stamps *Stamps // the commit stamps of the sender's chain; nil unless the operator joins by commit

	to     *Exchange
	clock  *stopwatch.Task // times the sender's chain
	late   LateFunc
	owner  []int32 // where the rows of each state partition go: a task, or with an outlet a shard
	outlet *Outlet // nil if the tasks are all in this shard
	inputs []Input // the operator's inputs, and then an input for its partials if it can combine
	encode columnar.KeyEncoder
	keys   columnar.Keys
	rows   [][]int32 // per task or shard, the rows that go there
	all    []int32   // 0, 1, 2, ...
	keep   []int32   // rows that are not late
	drop   []int32   // late rows
	final  []int32   // the rows in drop that are late only because of Exchange.Floor
	sent   int64     // the watermark that was sent last
	times  []int64   // buffer for adjusted event times
	rising bool      // see KeepRising
	newest int64     // the highest adjusted event time since KeepRising

	combining *combining // nil unless the sender combines its rows
}

// Input is a sender's end of one input of the keyed operator.
type Input struct {
	s      *Sender
	index  int
	schema *columnar.Schema
	key    []int  // columns of the key
	carry  []bool // columns that are copied
	// changes is set if the operator reads this input as raw table changes.
	changes bool
	pool    *batchPool
	decoder *Decoder // see Sender.Receive

	refit func(*columnar.Batch) (*columnar.Batch, error) // see Refit
}

// NewSender adds the next sender.
func (x *Exchange) NewSender(clock *stopwatch.Task, late LateFunc) *Sender {
	s := x.newSender(x.owner, len(x.Inboxes), clock, late)
	s.Index = x.senders
	x.senders++
	return s
}

func (x *Exchange) newSender(owner []int32, destinations int, clock *stopwatch.Task, late LateFunc) *Sender {
	n := x.node
	s := &Sender{Node: n, to: x, clock: clock, late: late, owner: owner, rows: make([][]int32, destinations), sent: columnar.MinTime}
	for i, edges := range n.Inputs {
		schema, changes := edges[0].Schema(), i < len(n.Op.Changes) && n.Op.Changes[i]
		if n.Op.ByCommit && !changes {
			schema = withStampColumn(schema)
		}
		in := Input{s: s, index: i, schema: schema, carry: make([]bool, len(schema.Columns)), changes: changes}
		for _, name := range n.Op.Key[i] {
			in.key = append(in.key, schema.Index(name))
		}
		in.selectColumns(n, schema, x.rowByRow.Load() || n.Op.ByCommit)
		s.addInput(in)
	}
	if c := n.Op.Combine; c != nil {
		in := Input{s: s, index: len(n.Inputs), schema: c.Partials, carry: slices.Repeat([]bool{true}, len(c.Partials.Columns))}
		for column := range n.Op.Key[0] {
			in.key = append(in.key, column)
		}
		s.addInput(in)
	}
	return s
}

func (s *Sender) addInput(in Input) {
	x := s.to
	if in.index == len(x.pools) { // the first sender
		x.pools = append(x.pools, &batchPool{
			create: func() *pooledBatch { return newPooledBatch(in.schema, in.carry) }, limit: x.idle,
		})
	}
	in.pool = x.pools[in.index]
	s.inputs = append(s.inputs, in)
}

// Input returns the sender's end of an input of the operator.
func (s *Sender) Input(i int) *Input { return &s.inputs[i] }

// selectColumns chooses the columns to copy. Row-by-row mode needs all, for the error port.
func (in *Input) selectColumns(n *dsl.Node, schema *columnar.Schema, all bool) {
	if all || n.Needs == nil || n.Needs[in.index] == nil {
		for c := range in.carry {
			in.carry[c] = true
		}
		return
	}
	for _, name := range n.Needs[in.index] {
		in.carry[schema.Index(name)] = true
	}
	for _, c := range in.key {
		in.carry[c] = true
	}
}

// Push sends the rows of b, and waits while the inboxes are full. It does not retain b.
func (in *Input) Push(b *columnar.Batch) error {
	s := in.s
	s.to.stats.In.Add(int64(b.Len()))
	b, err := in.divertLate(b)
	if err != nil || b.Len() == 0 {
		return err
	}
	switch {
	case s.Stamps != nil:
		b = in.stamp(b)
	case in.changes:
		b = s.effectiveTimes(b)
	default:
		b = s.monotonicTimes(b)
	}
	in.encodeKeys(b)
	switch {
	case s.combining == nil:
		return in.send(b)
	case s.outlet == nil:
		return in.combineBatch(b)
	default:
		return in.combineInEpoch(b)
	}
}

// send passes each row of b to the task or the shard that owns its key in s.keys.
func (in *Input) send(b *columnar.Batch) error {
	in.s.groupByDestination(b)
	if in.s.outlet != nil {
		return in.sendToShards(b)
	}
	return in.sendToTasks(b, 0)
}

// carried returns which columns and optional parts of b travel to the operator.
func (in *Input) carried(b *columnar.Batch) Carry {
	op := in.s.Node.Op
	return Carry{
		Columns: in.carry, Positions: op.MayFail || op.Positions || in.s.to.rowByRow.Load(),
		Before: b.Before != nil && !in.changes && (op.Expires || op.PassesTimes()),
	}
}

// sendToTasks copies the rows of b to the inboxes of the tasks, as s.rows assigns them. id becomes Message.ID.
func (in *Input) sendToTasks(b *columnar.Batch, id int64) error {
	s, what := in.s, in.carried(b)
	keys := &s.keys
	if s.to.OmitsKeys {
		keys = nil
	}
	for t, rows := range s.rows {
		if len(rows) == 0 {
			continue
		}
		c := in.pool.get()
		c.fill(b, keys, rows, what.Positions)
		if what.Before {
			c.fillBefore(b, rows)
		}
		s.clock.Set(stopwatch.Blocked)
		err := s.to.Inboxes[t].put(s.Index, Message{Kind: RowsKind, Input: in.index, Rows: &c.message, ID: id})
		s.clock.Set(stopwatch.Busy)
		if err != nil {
			return err
		}
	}
	return nil
}

// encodeKeys sets s.keys from the key columns of b.
func (in *Input) encodeKeys(b *columnar.Batch) {
	s := in.s
	s.encode.Encode(b, in.key, int32(len(s.owner)), &s.keys)
}

// groupByDestination sets s.rows: for each task or shard, the rows of b whose keys in s.keys it owns.
func (s *Sender) groupByDestination(b *columnar.Batch) {
	sel := b.Sel
	if sel == nil {
		for len(s.all) < b.Rows {
			s.all = append(s.all, int32(len(s.all)))
		}
		sel = s.all[:b.Rows]
	}
	rows := s.rows
	owner := s.owner
	partitions := s.keys.Partition
	if len(rows) == 1 {
		rows[0] = sel
		return
	}
	for t := range rows {
		rows[t] = rows[t][:0]
	}
	for _, i := range sel {
		t := owner[partitions[i]]
		rows[t] = append(rows[t], i)
	}
}

// monotonicTimes makes event times non-decreasing within the split, if the operator asks for it.
// It derives the running maximum from the watermark, which survives restarts.
func (s *Sender) monotonicTimes(b *columnar.Batch) *columnar.Batch {
	if !s.Node.Op.RisingTimes || b.Before == nil || s.KeepsTimes {
		return b
	}
	s.times = slices.Grow(s.times[:0], b.Rows)[:b.Rows]
	disorder := s.Disorder()
	for i := range b.Selected() {
		t := max(b.EventTime[i], eventtime.Add(b.Before[i], disorder))
		if s.rising {
			s.newest = max(s.newest, t)
			t = s.newest
		}
		s.times[i] = t
	}
	c := *b
	c.EventTime = s.times
	return &c
}

// KeepRising makes monotonicTimes track the running maximum itself, starting at the event time from. A split needs that
// once it has had a row whose event time its watermark does not reflect. Further calls change nothing.
func (s *Sender) KeepRising(from int64) {
	if !s.rising {
		s.rising, s.newest = true, from
	}
}

// effectiveTimes returns b with its event times replaced by the times at which its table changes take effect.
func (s *Sender) effectiveTimes(b *columnar.Batch) *columnar.Batch {
	dated := s.Snapshot && s.Node.Op.Dated
	s.times = slices.Grow(s.times[:0], b.Rows)[:b.Rows]
	for i := range b.Selected() {
		t := max(s.TableWatermark, operator.SinceEver)
		if b.Before != nil {
			t = max(b.EventTime[i], b.Before[i])
			if dated && b.EventTime[i] != columnar.MinTime { // a delete may have no time
				t = b.EventTime[i]
			}
		}
		if s.Snapshot {
			t -= operator.Ever
		}
		s.times[i] = t
	}
	c := *b
	c.EventTime = s.times
	return &c
}

// Watermark sends the chain's watermark to every task, if it rose.
func (s *Sender) Watermark(t int64) error {
	if t <= s.sent {
		return nil
	}
	s.sent = t
	return s.Broadcast(Message{Kind: WatermarkKind, Watermark: t})
}

// Barrier ends the sender's epoch. loaded is set once the sender has delivered all that its sources held at the start.
func (s *Sender) Barrier(loaded bool) error {
	if s.combining != nil {
		if err := s.endCombining(); err != nil {
			return err
		}
	}
	return s.Broadcast(Message{Kind: BarrierKind, Loaded: loaded})
}

// Broadcast sends a message without rows to every task.
func (s *Sender) Broadcast(m Message) error {
	if s.outlet != nil {
		return s.outlet.broadcast(m, s.sent)
	}
	for _, in := range s.to.Inboxes {
		if err := in.put(s.Index, m); err != nil {
			return err
		}
	}
	return nil
}
