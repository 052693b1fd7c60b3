package ask

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/question"
)

// This file decides when a guess needs a survey. Clean input is read once. After a surprise it is read three times:
// up to the surprise, by the survey, and for the answer.

// headRows is how many rows are surveyed at once for a query that shows only the first, or cannot start again.
const headRows = 10_000

// surprise is the error that ends a run on a guess that may be wrong.
type surprise struct {
	rows int64 // how many to survey
}

func (surprise) Error() string { return "the input is unlike its sample" }

// holder is a Writer whose Discard works only for the beginning of an answer.
type holder interface {
	// Holds reports whether Discard is likely to work after so many more rows.
	Holds(rows int) bool
}

// settle builds the plan, after the surveys that are already known to be needed.
func (p *Plan) settle(ctx context.Context) error {
	refusal := p.build()
	for {
		surveyed := false
		for _, in := range p.inputs() {
			rows := in.rowsToSurvey(refusal)
			if !in.maySurvey(rows) {
				continue
			}
			if err := in.survey(ctx, rows); err != nil {
				return err
			}
			surveyed = true
		}
		if !surveyed {
			return refusal
		}
		refusal = p.build()
	}
}

// rowsToSurvey returns how much of an input to survey before the first run. refusal is the error of the plan, or nil.
func (p *Plan) rowsToSurvey(refusal error) int64 {
	switch s := p.source; {
	case s == nil || !s.Guessed():
		return 0
	case p.maySettle(refusal), p.valueless() != nil:
		return infer.QuickRows
	case refusal != nil:
		return 0
	case p.timeInDoubt():
		return question.NoLimit
	case p.env.Thorough, s.NeedsSurvey() && !p.readsOnlyHead(), p.surveyed > headRows:
		return p.rowsNeeded()
	case p.topic == nil && (p.endsEarly() || p.env.Follow || !s.Partial()):
		return headRows
	}
	return 0
}

// rowsNeeded returns how many rows a survey reads: all, if the query reads them all.
func (p *Plan) rowsNeeded() int64 {
	if p.endsEarly() || p.env.Follow {
		return infer.QuickRows
	}
	return question.NoLimit
}

func (p *Plan) endsEarly() bool {
	if p.sql != nil {
		return p.sql.MayEndEarly(p.q)
	}
	return p.settings.Limit == 0 || p.settings.Limit <= infer.QuickRows && !p.q.Groups() && p.q.Order == nil
}

// readsOnlyHead reports whether the answer is the first few rows, which the sample has.
func (p *Plan) readsOnlyHead() bool {
	q := p.q
	return p.sql == nil && !q.Groups() && q.Order == nil && q.Match+q.Where+q.From+q.To == "" && p.settings.Limit <= infer.QueryRecords
}

// timeInDoubt reports whether columns that the query does not read could change the time that it goes by.
func (p *Plan) timeInDoubt() bool {
	return p.guessesTime() && p.chain.Timed && p.source.TimeInDoubt(p.times.gaps.Load())
}

// maySurvey reports whether a survey of so many rows could find something new in an input.
func (p *Plan) maySurvey(rows int64) bool {
	s := p.source
	if s == nil || !s.Guessed() || p.piped || rows <= p.surveyed {
		return false
	}
	return p.env.Follow || !s.Settled() || !s.Whole && s.Format == "csv" && p.topic == nil // the sample has no sums for totals
}

// survey reads about so many rows of an input, and corrects its guess.
func (p *Plan) survey(ctx context.Context, rows int64) (err error) {
	p.surveyed = rows
	if p.topic != nil {
		if p.goesByRecordTime() && p.guessesTime() && !p.promisesSkew() { // the survey can find a time in the rows
			p.topic.from = p.topic.starts
		}
		p.facts, err = p.surveyTopic(ctx, min(rows, cmp.Or(p.env.MaxRecords, rows)))
	} else {
		p.facts, err = p.source.SurveyFiles(ctx, rows)
	}
	if err != nil && (rows == question.NoLimit || p.topic != nil || ctx.Err() != nil) { // or the query may end before the damage
		return err
	}
	return p.guessAgain(p.skips)
}

// guessAgain sets the source from the survey. Stray values turn neither the query's time into text, since another
// time would answer another question, nor the columns for which keep holds.
func (p *Plan) guessAgain(keep func(*infer.Column) bool) error {
	s, err := p.facts.Guess(func(c *infer.Column) bool { return keep(c) || p.guessesTime() && p.source.InEventTime(c) })
	if err == nil {
		p.source = s
	}
	return err
}

// surprised returns a surprise, or nil if a survey of the input cannot help or the answer is already out.
func (r *run) surprised(rows int64) error {
	if r.maySurvey(rows) && r.out.Discard() {
		return surprise{rows}
	}
	return nil
}

// surprisedByRow is surprised for a row that has failed. If a short survey has missed it, the next one is whole.
func (r *run) surprisedByRow(e errorRow) error {
	if r.surveyed >= r.rowsNeeded() || r.topic == nil && e.offset() >= infer.QuickRows {
		return r.surprised(question.NoLimit)
	}
	return r.surprised(r.rowsNeeded())
}

// checkGuesses returns a surprise if a row has lacked the guessed time, or if so many more rows would be too many to take back.
func (r *run) checkGuesses(rows int) error {
	h, holds := r.out.(holder)
	full := holds && r.sorter == nil && r.chain.Table == nil && !h.Holds(rows)
	for _, in := range r.readers {
		var err error
		switch {
		case in.unseen == nil:
		case in.times.gaps.Load() && in.timeInDoubt():
			err = in.surprised(question.NoLimit)
		case full:
			err = in.surprised(in.rowsNeeded())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// correct surveys all inputs after a surprise in one, so that none causes another, and plans the query again.
func (p *Plan) correct(ctx context.Context, s surprise) error {
	before := map[*Plan]*infer.Source{}
	for _, in := range p.inputs() {
		if !in.maySurvey(s.rows) {
			continue
		}
		before[in] = in.declared
		if err := in.survey(ctx, s.rows); err != nil {
			return err
		}
	}
	if refusal := p.explainRefusal(p.build()); refusal != nil {
		// A stray value may have made a column text. With its former type, the run names that row, or ends before it.
		for in := range before {
			in.refusal = refusal
			if in.guessAgain(in.computesWith) != nil {
				return refusal
			}
		}
		if p.build() != nil {
			return refusal
		}
	}
	for in, declared := range before {
		in.noteChangedTypes(declared)
	}
	return nil
}

func (p *Plan) noteChangedTypes(before *infer.Source) {
	var changed []string
	cause := ""
	for _, c := range p.declared.Columns {
		differs := func(old *infer.Column) bool { return old.Name() == c.Name() && old.Type.String() != c.Type.String() }
		if p.reads(c) && slices.ContainsFunc(before.Columns, differs) {
			changed = append(changed, c.Name()+": "+c.Type.Values())
			cause = cmp.Or(cause, p.source.Surprise(c.Name()))
		}
	}
	if changed != nil {
		p.notef("the guess is changed to %s, because of %s", strings.Join(changed, ", "), cmp.Or(cause, "rows outside the sample"))
	}
}
