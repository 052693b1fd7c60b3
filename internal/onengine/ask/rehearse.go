package ask

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// rehearsedRows limits the answer of a rehearsal, so that the first rows of a huge file still come within a second or two.
const rehearsedRows = 2_000_000

var errRehearsed = errors.New("the rehearsal is long enough")

// holder is a Writer whose Discard works only for the beginning of an answer.
type holder interface {
	// Holds reports whether Discard is likely to work after so many more rows.
	Holds(rows int) bool
}

// rehearsal is the Writer of a run that only checks the guess.
type rehearsal struct{ rows int }

func (r *rehearsal) Begin(*columnar.Schema) error {
	r.rows = 0
	return nil
}

func (r *rehearsal) Write(b *columnar.Batch) error {
	if r.rows += b.Len(); r.rows > rehearsedRows {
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
	_, _ = p.Run(ctx, &rehearsal{})
	return ctx.Err()
}

// mayRefit reports whether a row can still change the guess of some input.
func (p *Plan) mayRefit() bool {
	return slices.ContainsFunc(p.inputs(), func(in *Plan) bool { return in.unseen != nil })
}

// rehearseIfFull turns the rest of a run into a rehearsal, rather than let out rows that a later one could prove wrong.
func (r *run) rehearseIfFull(rows int) {
	if h, ok := r.out.(holder); ok && r.sorter == nil && r.chain.Table == nil && r.mayRefit() && !h.Holds(rows) && r.out.Discard() {
		r.out = &rehearsal{}
	}
}

// endRehearsal makes the guess final. cause is what has ended the rehearsal.
func (p *Plan) endRehearsal(cause error) error {
	if errors.Is(cause, errRehearsed) {
		p.notef("the guess was checked on the first %d rows of the answer; to check all, add %s", rehearsedRows, p.spell("out", "FILE"))
	} else if cause != nil {
		return cause
	}
	for _, in := range p.inputs() {
		in.final = true
	}
	return p.build()
}

// survey corrects the guess of all columns of a file, for a query that the sample's columns cannot answer.
func (p *Plan) survey(ctx context.Context) error {
	all := Plan{q: Query{Source: p.q.Source, SkipErrors: true}, env: p.env, name: sourceName, source: p.source, surveys: true}
	all.env.Follow, all.env.Note = false, nil
	if err := all.setZone(p.q.Zone); err != nil {
		return err
	}
	if err := all.build(); err != nil {
		return fmt.Errorf("read all columns: %w", err)
	}
	err := all.Rehearse(ctx)
	p.source = all.source
	return err
}
