package dataflow

import (
	"errors"

	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// combine makes a chain's sender pre-aggregate its rows, if the receiving operator supports that. A combiner's failure counts
// as a failure of the operator. So the next attempt sends single rows, and the receiver finds the row that is to blame.
func (b *Builder) combine(s *exchange.Sender, hop plan.Hop, g *gate) {
	n := hop.To
	if c := n.Op.Combine; b.link == nil && !c.WithinWorker() || b.link != nil && !c.BetweenWorkers() {
		return
	}
	if b.combiners[hop] == nil {
		b.combiners[hop] = exchange.NewCombiners(func(run func() error) error { return guard(n, run) }, &b.env.Isolation[n].rowByRow)
	}
	s.CombineWith(b.combiners[hop], g.pass)
}

// processPartials gives the operator a batch of partial results from a combiner.
func (t *task) processPartials(b *columnar.Batch) error {
	return t.call(func() error {
		op, ok := t.op.(operator.PartialProcessor)
		if !ok {
			return errors.New("its plan has Combine, but it has no method ProcessPartials")
		}
		return op.ProcessPartials(b, t.out)
	})
}
