package ask

import (
	"cmp"
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
)

// valueCounter is a rehearsal that counts the values of each column.
type valueCounter struct {
	rehearsal
	counts map[string]int
}

func (v *valueCounter) Begin(schema *columnar.Schema) error {
	v.counts = map[string]int{}
	return v.rehearsal.Begin(schema)
}

func (v *valueCounter) Write(b *columnar.Batch) error {
	for i, column := range b.Cols {
		values := b.Len()
		if column.NullN() != 0 {
			for row := range b.Selected() {
				if column.IsNull(int(row)) {
					values--
				}
			}
		}
		v.counts[b.Schema.Columns[i].Name] += values
	}
	return v.rehearsal.Write(b)
}

// survey corrects the guess of all columns, on up to limit rows. It leaves errors in the input to the query.
func (p *Plan) survey(ctx context.Context, limit int64) (err error) {
	q := Query{Source: p.q.Source, SkipErrors: true, Records: p.topic != nil}
	all := Plan{q: q, env: p.env, name: sourceName, source: p.source, topic: p.topic, surveys: true, surveyed: true}
	all.env.Follow, all.env.Note = false, nil
	all.env.MaxRows = 0
	if err := all.setZone(p.q.Zone); err != nil {
		return err
	}
	if err := all.build(); err != nil {
		return fmt.Errorf("read all columns: %w", err)
	}
	if !all.mayRefit() {
		return nil
	}
	counter := valueCounter{rehearsal: rehearsal{limit: limit}}
	if _, err := all.Run(ctx, &counter); err != nil {
		p.source = all.source
		return context.Cause(ctx)
	}
	p.surveyed = true
	p.source, err = all.source.Counted(ctx, counter.counts)
	return err
}

// confirmGuess surveys an input that has been read, if its other columns could change the time or the decimal mark.
// It returns errRefit if they do.
func (r *run) confirmGuess(ctx context.Context) error {
	if r.source == nil || r.surveyed || r.env.Follow || r.whole.readsPipe() {
		return nil
	}
	timeInDoubt := r.chain.Timed && r.guessesTime() && r.source.TimeInDoubt(r.times.gaps.Load())
	if !timeInDoubt && !r.needsDecimalMark() {
		return nil
	}
	r.surveyed = true
	in := *r.Plan
	if err := in.survey(ctx, question.NoLimit); err != nil || in.source.ReadsLike(r.source) {
		return err
	}
	if !r.out.Discard() {
		return question.Errorf(BadRow, "later rows of %s change the guess of its time or its decimal mark, so the answer so far can be wrong; ask again with %s",
			r.q.Source, r.spell("out", "FILE"))
	}
	if err := in.build(); err != nil {
		return err
	}
	r.next = r.whole.with(&in)
	return cmp.Or(r.next.build(), errRefit)
}

// readsOnlyHead reports whether the answer is the first few rows, which the sample has.
func (p *Plan) readsOnlyHead() bool {
	q := p.q
	return p.sql == nil && !q.Groups() && q.Order == nil && q.Match+q.Where+q.From+q.To == "" && p.settings.Limit <= infer.QueryRecords
}

// scanLimit returns how many lines of logfmt to search for fields: all, if the query reads them all.
func (p *Plan) scanLimit() int64 {
	limit := cmp.Or(p.env.MaxRecords, question.NoLimit)
	endsEarly := p.q.Limit != "" && !p.q.Groups() && p.q.Order == nil
	if p.sql != nil {
		endsEarly = p.sql.MayEndEarly(p.q)
	}
	if endsEarly || p.env.Follow || p.env.Thorough {
		return min(limit, quickRows)
	}
	return limit
}
