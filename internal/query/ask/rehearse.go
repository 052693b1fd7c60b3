package ask

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
)

// quickRows limits a check to a second or two, for a query that may not read all of its input.
const quickRows = 2_000_000

var errRehearsed = errors.New("the rehearsal is long enough")

// holder is a Writer whose Discard works only for the beginning of an answer.
type holder interface {
	// Holds reports whether Discard is likely to work after so many more rows.
	Holds(rows int) bool
}

// rehearsal is the Writer of a run that only checks the guess.
type rehearsal struct{ rows, limit int64 }

func (r *rehearsal) Begin(*columnar.Schema) error {
	r.rows = 0
	return nil
}

func (r *rehearsal) Write(b *columnar.Batch) error {
	if r.rows += int64(b.Len()); r.rows > r.limit {
		return errRehearsed
	}
	return nil
}

func (*rehearsal) Flush() error  { return nil }
func (*rehearsal) Discard() bool { return true }
func (*rehearsal) End() error    { return nil }

// Rehearse corrects the guess as Run would, but gives no answer. It ignores rows that fail.
func (p *Plan) Rehearse(ctx context.Context) error {
	if !p.mayRefit() {
		return nil
	}
	_, _ = p.Run(ctx, &rehearsal{limit: quickRows})
	return ctx.Err()
}

// mayRefit reports whether a row can still change the guess of some input.
func (p *Plan) mayRefit() bool {
	return slices.ContainsFunc(p.inputs(), func(in *Plan) bool { return in.unseen != nil })
}

// rehearseIfFull turns the rest of a run into a rehearsal, rather than let out rows that a later one could prove wrong.
func (r *run) rehearseIfFull(rows int) {
	if h, ok := r.out.(holder); ok && r.sorter == nil && r.chain.Table == nil && r.mayRefit() && !h.Holds(rows) && r.out.Discard() {
		r.out = &rehearsal{limit: question.NoLimit}
	}
}

// endRehearsal makes the guess final.
func (p *Plan) endRehearsal() error {
	for _, in := range p.inputs() {
		in.final = true
	}
	return p.build()
}
