package join

import (
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
)

// panePairs evaluates a condition on pairs of buffered rows.
type panePairs struct {
	checker
	*condition
	probe pairOutput
}

func newPanePairs(c *condition, pruners [2]*verb.Pruner) *panePairs {
	return &panePairs{checker: c.checker(), condition: c, probe: newPairOutput(c.pairs, pruners)}
}

// filter removes the pairs that do not match from rows, which are indexes into panes. See checker.pass.
func (w *panePairs) filter(panes [2]*rowbuffer.Pane, rows [2][]int32, out operators.Output) ([2][]int32, error) {
	needed := w.read
	if w.program.MayFail() {
		needed = nil // an error row shows the whole pair
	}
	kept := 0
	for from, to := 0, 0; from < len(rows[0]); from = to {
		to = pieceEnd(panes, rows, from)
		w.probe.choose(panes, rows, from, to)
		w.probe.fill(panes, needed)
		passed, err := w.pass(&w.probe.batch, out)
		if err != nil {
			return rows, err
		}
		for _, i := range passed {
			rows[0][kept], rows[1][kept] = rows[0][from+int(i)], rows[1][from+int(i)]
			kept++
		}
	}
	return [2][]int32{rows[0][:kept], rows[1][:kept]}, nil
}

// resolveAndEmit looks up the partners of some rows of an outer side, for which no more partners can arrive. It emits
// the rows without a match or, with `keep: matched`, the rows with a match.
func (j *intervalJoin) resolveAndEmit(input int, p *rowbuffer.Pane, rows []int32, out operators.Output) error {
	var report operators.Output // nil if the join emits pairs: it has reported each failure when the pair was formed
	if j.existence {
		report = out
	}
	err := j.sides[1-input].rows.Partners(p, rows, j.sides[input].reach, func(q *rowbuffer.Pane, own, partners []int32) (err error) {
		found := bySide(input, own, partners)
		if j.where != nil {
			found, err = j.where.filter(bySide(input, p, q), found, report)
		}
		for _, row := range found[input] {
			p.Resolved[row] = true
		}
		return err
	})
	if err != nil {
		return err
	}
	j.candidates = j.candidates[:0]
	for _, row := range rows {
		if p.Resolved[row] == j.keepsMatched {
			j.candidates = append(j.candidates, row)
		}
	}
	if len(j.candidates) == 0 {
		return nil
	}
	return j.out.emitAlone(input, p, j.candidates, out)
}

// bySide returns own and other in the order left, right. own belongs to the given input, and other to the opposite
// input.
func bySide[T any](input int, own, other T) [2]T {
	if input == 0 {
		return [2]T{own, other}
	}
	return [2]T{other, own}
}
