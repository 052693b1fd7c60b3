package engine

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// scatter is the sending half of an exchange: it decides lateness, encodes each
// row's key, and copies the row to the task that owns the key's state partition.
//
// It scatters to tasks, not to state partitions: sixteen small batches would cost
// more than two large ones. Only columns that the operator reads are copied; the
// others are nil in the batch that arrives.
type exchange struct {
	node      *dsl.Node
	stage     *stage
	sender    int // this chain's index among the stage's senders
	stats     *nodeStats
	isolation *isolation

	inputs []exchangeInput
	encode columnar.KeyEncoder
	keys   columnar.Keys
	rows   [][]int32 // per task, the rows that go there
	keep   []int32   // rows that are not late
	drop   []int32   // rows that are
	sent   int64     // the watermark that was sent last

	outOfOrder     int64   // of the source whose split this is
	tableWatermark int64   // where a table's split stands, see tablesplit.go
	snapshot       bool    // its changes count since ever
	times          []int64 // see rising
}

// scatterInput is one input of the keyed operator as a consumer.
type exchangeInput struct {
	s     *exchange
	index int
	key   []int  // columns of the key
	carry []bool // columns that are copied
	late  []*port
	// changes says that the rows are changes of a table that are read themselves.
	changes bool
	pool    *batchPool
}

func newExchange(n *dsl.Node, st *stage, sender int, stats *nodeStats, iso *isolation) *exchange {
	s := &exchange{node: n, stage: st, sender: sender, stats: stats, isolation: iso, rows: make([][]int32, len(st.tasks)), sent: columnar.MinTime}
	for i, edges := range n.Inputs {
		schema := edgeSchema(edges[0])
		in := exchangeInput{s: s, index: i, carry: make([]bool, len(schema.Columns)), changes: i < len(n.Op.Changes) && n.Op.Changes[i]}
		for _, name := range n.Op.Key[i] {
			in.key = append(in.key, schema.Index(name))
		}
		in.selectColumns(n, schema, iso.rowByRow.Load())
		if i == len(st.pools) { // the first of the stage's senders
			st.pools = append(st.pools, &batchPool{create: func() *pooledBatch { return newPooledBatch(schema, in.carry) }})
		}
		in.pool = st.pools[i]
		s.inputs = append(s.inputs, in)
	}
	return s
}

// mark chooses the columns to copy: those that are needed, or all if a row is looked for
// that shall go to the error port whole.
func (in *exchangeInput) selectColumns(n *dsl.Node, schema *columnar.Schema, all bool) {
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

func edgeSchema(e dsl.Edge) *columnar.Schema {
	switch {
	case e.From == nil:
		return dsl.ErrorSchema
	case e.Port == mainPort:
		return e.From.Schema
	}
	return e.From.Ports[e.Port]
}

func (in *exchangeInput) push(b *columnar.Batch) error {
	s := in.s
	s.stats.in.add(b.Len())
	b, err := in.divertLate(b)
	if err != nil || b.Len() == 0 {
		return err
	}
	if in.changes {
		b = s.effectiveTimes(b)
	} else {
		b = s.monotonicTimes(b)
	}
	s.encode.Encode(b, in.key, int32(s.stage.partitions), &s.keys)
	for t := range s.rows {
		s.rows[t] = s.rows[t][:0]
	}
	for i := range b.Selected() {
		t := s.stage.owner[s.keys.Partition[i]]
		s.rows[t] = append(s.rows[t], i)
	}
	for t, rows := range s.rows {
		if len(rows) == 0 {
			continue
		}
		c := in.pool.get()
		c.fill(b, &s.keys, rows, s.node.Op.MayFail || s.node.Op.Positions || s.isolation.rowByRow.Load())
		if err := s.stage.tasks[t].inbox.put(s.sender, message{kind: rowsKind, input: in.index, rows: &c.message}); err != nil {
			return err
		}
	}
	return nil
}

// divide sends late rows to the input's late ports and returns the others.
//
// A row with event time t, from a split whose watermark before the row was W, is
// accepted if W < FirstEnd(t) + Lateness. A stage's watermark is never above W,
// so whatever is accepted here is still in time at the operator, under any
// interleaving. This is the only place that decides it.
func (in *exchangeInput) divertLate(b *columnar.Batch) (*columnar.Batch, error) {
	s := in.s
	timing := s.node.Op.Timing
	if timing == nil || b.Before == nil || !s.node.DecidesLate || in.changes {
		return b, nil
	}
	s.keep, s.drop = s.keep[:0], s.drop[:0]
	for i := range b.Selected() {
		// Before is below the event time of most rows, and FirstEnd above it; only the
		// others need the division that FirstEnd does.
		if b.Before[i] <= b.EventTime[i] || b.Before[i] < addTime(timing.FirstEnd(b.EventTime[i]), timing.Lateness) {
			s.keep = append(s.keep, i)
		} else {
			s.drop = append(s.drop, i)
		}
	}
	if len(s.drop) == 0 {
		return b, nil
	}
	s.stats.late.add(len(s.drop))
	for _, late := range in.late {
		if err := late.push(b.Select(s.drop)); err != nil {
			return nil, err
		}
	}
	return b.Select(s.keep), nil
}

// rising is the batch with event times that never fall within its split, if the operator
// wants them. What the highest time before a row was, its watermark tells, also after a
// restart.
func (s *exchange) monotonicTimes(b *columnar.Batch) *columnar.Batch {
	if !s.node.Op.RisingTimes || b.Before == nil {
		return b
	}
	s.times = slices.Grow(s.times[:0], b.Rows)[:b.Rows]
	for i := range b.Selected() {
		s.times[i] = max(b.EventTime[i], addTime(b.Before[i], s.outOfOrder))
	}
	c := *b
	c.EventTime = s.times
	return &c
}

// effective gives the changes of a table the times at which they take effect.
func (s *exchange) effectiveTimes(b *columnar.Batch) *columnar.Batch {
	s.times = slices.Grow(s.times[:0], b.Rows)[:b.Rows]
	for i := range b.Selected() {
		t := max(s.tableWatermark, operators.SinceEver)
		if b.Before != nil {
			t = max(b.EventTime[i], b.Before[i])
		}
		if s.snapshot {
			t -= operators.Ever
		}
		s.times[i] = t
	}
	c := *b
	c.EventTime = s.times
	return &c
}

// watermark sends the chain's watermark to every task, if it rose.
func (s *exchange) watermark(t int64) error {
	if t <= s.sent {
		return nil
	}
	s.sent = t
	return s.broadcast(message{kind: watermarkKind, watermark: t})
}

func (s *exchange) barrier() error {
	return s.broadcast(message{kind: barrierKind})
}

func (s *exchange) broadcast(m message) error {
	for _, t := range s.stage.tasks {
		if err := t.inbox.put(s.sender, m); err != nil {
			return err
		}
	}
	return nil
}
