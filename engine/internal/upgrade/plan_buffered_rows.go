package upgrade

import (
	"context"
	"maps"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/statestore"
)

// An operator that buffers rows stores only the columns that are needed at the time. An edit anywhere downstream can
// need another column, and an edit upstream can change a type, while the operator's state layout stays the same. So if
// the columns that it needs differ from the last epoch's, the planner audits the operator's rows in the changelog.

// heldAudits holds the audit of each operator whose buffered rows must be checked, by stable name.
type heldAudits map[string]*heldAudit

type heldAudit struct {
	traits.HeldRows
	node    *dsl.Node
	entries statestore.EntryReader
	// err ends the audit, and is not reported. State of another layout or version need not be readable, and
	// compareState refuses such state anyway.
	err error
}

// heldLack describes the columns that an audit has found missing from an operator's buffered rows.
type heldLack struct {
	*traits.Lack
	nullsFit      bool // the operator can run on those rows, which is better than losing them
	nullsWouldFit bool // the operator could run on those rows if the columns allowed null
}

// keepWithNulls keeps the state of an operator whose rows lack a column, because a replay would not give them again.
func (s *OperatorState) keepWithNulls() {
	s.set(stale, s.Reason+"; it is null in them, since a part of the input is gone")
	s.Fate, s.warn = StateKept, true
	s.stale, s.verdict = []*dsl.Node{s.node}, nullsHeld
}

const nullsHeld = "it has taken buffered rows without a column that was added to its input"

func (p *planner) newHeldAudits() heldAudits {
	audits := heldAudits{}
	for _, f := range p.plan.Stages {
		n, as := f.Head, p.last.Names.Of(f.Head)
		if was := p.Recorded.Epoch.Fingerprints; n.Op.Holds != nil && (was == nil || was.Held[as] != p.last.Fingerprints.Next.Held[as]) {
			audits[as] = &heldAudit{HeldRows: committed.HeldRows(n), node: n}
		}
	}
	return audits
}

// read passes a changelog record to the audit of the operator with the stable name as, if that operator has an audit.
func (audits heldAudits) read(as string, partition int32, key, value []byte) {
	a := audits[as]
	if a == nil || a.err != nil {
		return
	}
	e, ok, err := a.entries.Read(partition, key, value)
	if ok {
		err = a.Read(e)
	} else if values, reads := a.HeldRows.(operator.ValueAudit); reads && err == nil && e.Space == statestore.OperatorSpaces {
		err = values.ReadValue(e)
	}
	a.err = err
}

// finishAudits sets p.lacks after the audits have read the changelog once. It reads the changelog again for the audits
// that need a second pass. partitions is the changelog's number of partitions.
func (p *planner) finishAudits(ctx context.Context, audits heldAudits, partitions int) error {
	again := maps.Clone(audits)
	maps.DeleteFunc(again, func(_ string, a *heldAudit) bool { return !a.Again() })
	if len(again) > 0 {
		err := p.topics.ReadTopic(ctx, p.plan.ChangelogTopic(), make([]int64, partitions), func(partition int32, key, value []byte) error {
			as, err := statestore.Operator(key)
			again.read(as, partition, key, value)
			return err
		})
		if err != nil {
			return err
		}
	}
	p.lacks = map[*dsl.Node]*heldLack{}
	for _, a := range audits {
		if lack := a.Lack(); lack != nil {
			filler, fills := a.HeldRows.(operator.NullFiller)
			p.lacks[a.node] = &heldLack{lack, fills && filler.NullsFit(), fills && filler.NullsWouldFit()}
		}
	}
	return nil
}
