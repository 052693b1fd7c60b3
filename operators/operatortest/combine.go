package operatortest

import (
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// combine lets one of two combiners absorb some rows, in most batches of a random run. It returns the others.
func (tr *trial) combine(rows []int) (left []int) {
	if tr.plan.Combine == nil || tr.rng == nil || tr.chance(4) {
		return rows
	}
	combiner := &tr.combiners[tr.rng.IntN(len(tr.combiners))]
	if *combiner == nil {
		c, err := tr.plan.Combine.New(statestore.NewScratch(statePartitions))
		tr.must(err)
		*combiner = c
	}
	l := newOwnedBatch(tr.t, tr.c, 0, rows, tr.rng)
	tr.encodeKeys(&l.Batch, tr.keyColumns(0))
	dump := l.dump()
	physical, err := (*combiner).Add(&l.Batch)
	if err != nil {
		tr.t.Fatalf("Combiner.Add: %v", err)
	}
	for j, i := range physical {
		if l.from[i] < 0 || j > 0 && i <= physical[j-1] {
			tr.t.Fatalf("Combiner.Add left the rows %v, which are not selected or not ascending", physical)
		}
		left = append(left, l.from[i])
	}
	if l.dump() != dump {
		tr.t.Errorf("Combiner.Add wrote to the batch that it was lent")
	}
	l.poison()
	return left
}

// flushCombiners delivers all partials, as the engine does before a watermark or the end of an epoch.
func (tr *trial) flushCombiners() {
	for _, c := range tr.combiners {
		if c == nil {
			continue
		}
		if err := c.Flush(tr.processPartials); err != nil {
			tr.t.Fatalf("Combiner.Flush: %v", err)
		}
	}
}

// processPartials gives each instance its share of a batch of partials.
func (tr *trial) processPartials(emitted *columnar.Batch) error {
	if !tr.out.wellFormed(emitted, tr.plan.Combine.Partials) || emitted.Sel != nil {
		tr.t.Fatalf("Combiner.Flush emitted a batch that is malformed or has Sel")
	}
	key := make([]int, len(tr.plan.Key[0]))
	for i := range key {
		key[i] = i
	}
	for _, inst := range tr.instances {
		op, ok := inst.op.(operator.PartialProcessor)
		if !ok {
			tr.t.Fatalf("the plan has Combine, but the operator is no PartialProcessor")
		}
		b := &columnar.Batch{Schema: emitted.Schema, Cols: emitted.Cols, Rows: emitted.Rows, EventTime: emitted.EventTime}
		tr.exchange(inst, key, b)
		if b.Len() == 0 {
			continue
		}
		if err := op.ProcessPartials(b, tr.out); err != nil {
			tr.t.Fatalf("ProcessPartials: %v", err)
		}
	}
	return nil
}
