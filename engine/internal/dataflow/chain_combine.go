package dataflow

import (
	"errors"

	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// combine makes a chain's sender combine its rows, if the operator can. A combiner's failure is that of the
// operator, so the next attempt sends single rows, and their receiver finds the one that is to blame.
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

func (t *task) processPartials(b *columnar.Batch) error {
	return t.call(func() error {
		op, ok := t.op.(operators.PartialProcessor)
		if !ok {
			return errors.New("its plan has Combine, but it has no method ProcessPartials")
		}
		return op.ProcessPartials(b, t.out)
	})
}
