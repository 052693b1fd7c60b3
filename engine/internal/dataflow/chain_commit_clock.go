package dataflow

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// commitClock is the sending side of joins that match a row with a table as of the row's database transaction; see
// operators.Plan.ByCommit. It belongs to a source's chain. A row's stamp is the time of its transaction, and the clock is how
// far the changefeed has come in those times.
//
//  1. A table sends the joins the clock in place of its watermark, which may follow other sources.
//  2. A stream withholds its watermark from the joins while any of its rows waits for the clock.
type commitClock struct {
	senders []*exchange.Sender
	stamps  exchange.Stamps
	table   bool // the chain is the joins' table, not their stream
	moves   bool // an operator before a join moves rows, so their indexes do not lead to their stamps
	fixed   bool // a trial's Script sets the stamps

	now       int64 // the clock
	newest    int64 // no row that waits has a later stamp; unknown at first, since the state may hold some
	watermark int64 // of the chain
	rows      []int32
}

// addCommitJoin makes a chain stamp the rows of a sender.
func (c *chain) addCommitJoin(source *dsl.Node, s *exchange.Sender) {
	if c.commits == nil {
		c.commits = &commitClock{stamps: exchange.Stamps{All: operator.SinceEver}, now: columnar.MinTime, newest: columnar.MaxTime, watermark: columnar.MinTime}
	}
	k := c.commits
	k.senders = append(k.senders, s)
	k.table = s.Node.ReadsChanges(source)
	s.Stamps = &k.stamps
	k.moves = k.moves || !k.table && movedBefore(s.Node)
}

func movedBefore(n *dsl.Node) bool {
	return slices.ContainsFunc(slices.Concat(n.Inputs...), func(e dsl.Edge) bool {
		return e.From.Kind != dsl.Source && (!e.From.Op.InPlace || movedBefore(e.From))
	})
}

// pushStamped is pushRead for rows that may have stamps. If rows move, it pushes one transaction at a time.
func (c *chain) pushStamped(source *dsl.Node, b *columnar.Batch, stamps []int64) error {
	k := c.commits
	if k == nil || k.fixed || len(stamps) == 0 {
		return c.pushRead(source, b)
	}
	k.newest = max(k.newest, stamps[len(stamps)-1])
	if !k.moves {
		k.stamps.ByRow = stamps
		err := c.pushRead(source, b)
		k.stamps.ByRow = nil
		if err != nil || !k.table {
			return err
		}
		return k.advance(stamps[len(stamps)-1], true) // a replay has no other clock
	}
	k.rows = slices.AppendSeq(k.rows[:0], b.Selected())
	for rows := k.rows; len(rows) > 0; {
		n := 1
		for k.stamps.All = stamps[rows[0]]; n < len(rows) && stamps[rows[n]] == k.stamps.All; {
			n++
		}
		if err := c.pushRead(source, b.Select(rows[:n])); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

// advance sets the clock, as in connectors.ChangefeedRead. It accepts a nil receiver.
func (k *commitClock) advance(to int64, partial bool) error {
	if k == nil {
		return nil
	}
	k.now = max(k.now, to)
	if !partial {
		k.newest = columnar.MinTime
	}
	return k.send()
}

// setWatermark records the chain's watermark, and sends it if rule 2 allows. It accepts a nil receiver.
func (k *commitClock) setWatermark(watermark int64) error {
	if k == nil {
		return nil
	}
	k.watermark = watermark
	return k.send()
}

func (k *commitClock) send() error {
	t := k.watermark
	if k.table {
		t = k.now
	} else if k.newest >= k.now {
		return nil
	}
	for _, s := range k.senders {
		if err := s.Watermark(t); err != nil {
			return err
		}
	}
	return nil
}
