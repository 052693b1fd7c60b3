package join

import (
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
)

// intervalSide is one input of an intervalJoin.
type intervalSide struct {
	schema *columnar.Schema
	on     verb.Key
	reads  []string        // the columns that `on` and `where` read
	reach  rowbuffer.Reach // how far before and after a row of this side its matches can lie
	outer  bool            // its unmatched rows are emitted too
	pruner *verb.Pruner
	rows   *rowbuffer.Index

	backlog *rowbuffer.Queue
	piece   int // the number of rows to add at once; see addPieces
}

// retention returns how far the watermark must pass a row of an input before it can be evicted.
func retention(sides [2]intervalSide, input int) int64 {
	far := sides[input].reach.Ahead
	if other := sides[1-input]; other.outer {
		far += other.reach.Ahead
	}
	return far
}

// intervalJoin joins two streams `within` an interval of event time. Its sides use state spaces 0 and 1. Each side
// keeps its rows in panes, which are slices of event time; see rowbuffer.Index.
//
// State does not record whether a row of an outer side has matched. That is recomputed after a restart, or when the row
// has spilled to disk. The other side's rows are therefore retained as long as any row that they may have matched. For
// the same reason, `keep: matched` and `keep: unmatched` look up a left row's partners only when no more can arrive:
// the join could not tell a row's first match from a later match.
type intervalJoin struct {
	verb.NoHooks
	sides    [2]intervalSide
	lateness int64
	shape    *pairShape
	out      pairOutput

	condition    *condition
	where        *panePairs // nil without a condition
	existence    bool       // left rows are emitted instead of pairs
	keepsMatched bool       // `keep: matched`: the emitted left rows are the rows with a match

	burst     burst
	uncounted int // how many more pairs of this piece do not count toward the burst; see addToBurst

	candidates, partners, sel []int32
}

// panesWithin is the number of panes per join interval. More panes mean more probes per
// row; fewer retain rows longer.
const panesWithin = 4

func (j *intervalJoin) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("join: opened without state")
	}
	length := max(1, (j.sides[0].reach.Back+j.sides[0].reach.Ahead)/panesWithin)
	for i := range j.sides {
		s := &j.sides[i]
		if s.pruner, err = verb.NewPruner(s.schema, ctx.WantedOf(i), s.reads); err != nil {
			return err
		}
		if s.rows, err = rowbuffer.OpenIndex(ctx.State, uint8(i), s.pruner.Held, s.pruner.Columns(s.on.Indexes), length, s.outer); err != nil {
			return err
		}
		if s.backlog, err = rowbuffer.OpenQueue(ctx.State, backlogSpace+uint8(i), s.pruner.Held, s.pruner.Columns(s.on.Indexes), true); err != nil {
			return err
		}
		s.piece = firstPiece
	}
	j.burst.view = ctx.State
	j.out = newPairOutput(j.shape, [2]*verb.Pruner{j.sides[0].pruner, j.sides[1].pruner})
	if j.condition != nil {
		j.where = newPanePairs(j.condition, j.out.pruners)
	}
	if !j.sides[0].outer && !j.sides[1].outer || j.matchesWhenDue() {
		return nil
	}
	for _, p := range j.sides[0].rows.Panes() {
		if err := j.match(0, p, 0, nil); err != nil {
			return err
		}
	}
	return nil
}

// matchesWhenDue reports whether the rows of an outer side go through resolveAndEmit, which looks up their partners
// once no more can arrive.
func (j *intervalJoin) matchesWhenDue() bool { return j.where != nil || j.existence }

// add stores pruned rows, and emits their pairs.
func (j *intervalJoin) add(input int, b *columnar.Batch, out operators.Output) error {
	return j.sides[input].rows.Add(b, func(p *rowbuffer.Pane, from int) error {
		if j.existence {
			return nil
		}
		if err := j.match(input, p, from, out); err != nil {
			return err
		}
		return j.matchSpilled(input, p, from, out)
	})
}

// match pairs the rows of pane p, from index from on, with the other side's rows that are in memory. If out is nil, it
// only marks the rows as matched.
func (j *intervalJoin) match(input int, p *rowbuffer.Pane, from int, out operators.Output) error {
	r := j.sides[input].reach
	for _, q := range j.sides[1-input].rows.Near(slices.Min(p.Times[from:])-r.Back, slices.Max(p.Times[from:])+r.Ahead) {
		j.candidates = q.Candidates(j.candidates, p, from, r)
		for _, row := range j.candidates {
			t := p.Times[row]
			j.partners = q.Find(j.partners[:0], p, row, t-r.Back, t+r.Ahead)
			for _, partner := range j.partners {
				j.out.add(input, row, partner)
			}
			if j.out.len() >= verb.ResultBatch {
				if err := j.emitPairs(bySide(input, p, q), out); err != nil {
					return err
				}
			}
		}
		if err := j.emitPairs(bySide(input, p, q), out); err != nil {
			return err
		}
	}
	return nil
}

// matchSpilled is like match, for the other side's rows that have spilled to disk.
func (j *intervalJoin) matchSpilled(input int, p *rowbuffer.Pane, from int, out operators.Output) error {
	return j.sides[1-input].rows.FindSpilled(p, from, j.sides[input].reach, func(q *rowbuffer.Pane, owners []int32) error {
		for partner, row := range owners {
			j.out.add(input, row, int32(partner))
		}
		return j.emitPairs(bySide(input, p, q), out)
	})
}

// emitPairs handles the pairs of two panes that j.out has collected. For each pair that satisfies `where`, it marks
// both rows as matched, and emits the pair unless out is nil.
func (j *intervalJoin) emitPairs(panes [2]*rowbuffer.Pane, out operators.Output) (err error) {
	rows := j.out.rows
	if j.where != nil {
		if rows, err = j.where.filter(panes, rows, out); err != nil {
			return err
		}
	}
	for i, p := range panes {
		if p.Resolved != nil {
			for _, row := range rows[i] {
				p.Resolved[row] = true
			}
		}
	}
	if out != nil {
		j.addToBurst(panes, rows)
		err = j.out.emit(panes, rows, out)
	}
	j.out.rows = [2][]int32{rows[0][:0], rows[1][:0]}
	return err
}

// emitDue emits the rows of an outer side that the join emits without a partner, once the watermark shows that no match
// can arrive.
func (j *intervalJoin) emitDue(input int, watermark int64, out operators.Output) error {
	s := &j.sides[input]
	t := verb.Cutoff(watermark, j.lateness+s.reach.Ahead)
	if j.matchesWhenDue() {
		return s.rows.Due(t, func(p *rowbuffer.Pane, rows []int32) error { return j.resolveAndEmit(input, p, rows, out) })
	}
	return s.rows.Unmatched(t, j.sides[1-input].rows, s.reach, func(p *rowbuffer.Pane, rows []int32) error {
		return j.out.emitAlone(input, p, rows, out)
	})
}

func (j *intervalJoin) Watermark(t int64, out operators.Output) error {
	if err := j.drainBacklog(out); err != nil {
		return err
	}
	for i := range j.sides {
		if j.sides[i].outer {
			if err := j.emitDue(i, t, out); err != nil {
				return err
			}
		}
	}
	// Keep rows at the end of input, which may grow before the next run. Outer joins cannot: a
	// row emitted as unmatched must not match later.
	if t == columnar.MaxTime && !j.sides[0].outer && !j.sides[1].outer {
		return nil
	}
	for i := range j.sides {
		j.sides[i].rows.Evict(verb.Cutoff(t, j.lateness+retention(j.sides, i)))
	}
	return nil
}

// NextDue implements operators.Forecaster. Only the rows of an outer side wait for the watermark.
func (j *intervalJoin) NextDue() int64 {
	due := columnar.MaxTime
	for i := range j.sides {
		if s := &j.sides[i]; s.outer {
			due = min(due, verb.DueAt(s.rows.Earliest(), j.lateness+s.reach.Ahead))
		}
	}
	return due
}

// SearchDue implements operator.DueSearcher.
func (j *intervalJoin) SearchDue(search *forecast.Search) error {
	for i := range j.sides {
		if s := &j.sides[i]; s.outer {
			if err := s.rows.SearchDue(search, j.lateness+s.reach.Ahead); err != nil {
				return err
			}
		}
	}
	return nil
}
