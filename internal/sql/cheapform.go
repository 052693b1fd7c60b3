package sql

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

// cheapForm returns what to write in place of windows that would store a whole stream.
func (o *over) cheapForm(e *emitter, r *rows) string {
	var all []string
	for _, d := range o.calls {
		if e.trailing(r, d.value) != nil {
			continue
		}
		edits := e.editsToTrail(r, d.value)
		if edits == nil {
			return fmt.Sprintf("order by the event time, with a lag of up to %d rows or an aggregate whose frame ends at the current row, "+
				"or keep only the first ranks of row_number or rank; a frame, a rank and LIMIT can count up to %d rows", maxLag, maxRows)
		}
		for _, edit := range edits {
			if !slices.Contains(all, edit) {
				all = append(all, edit)
			}
		}
	}
	return strings.Join(all, "; and ")
}

// editsToTrail returns the edits after which a call forgets its rows, or nil if it knows none. It tries them first.
func (e *emitter) editsToTrail(r *rows, written *expr) (edits []string) {
	x, over := *written, *written.Over
	x.Over = &over
	if translate.IsAggregate(x.Text) && over.OrderBy == nil && r.window.decidedBy(each(over.PartitionBy, r.nameOf)) && r.window.length != "" {
		return []string{"compute each window's total in a subquery, and join it, as in JOIN (SELECT window_start, sum(n) AS total FROM counts GROUP BY window_start) t USING (window_start)"}
	}
	if len(over.OrderBy) > 1 {
		over.OrderBy = over.OrderBy[:1]
		edits = append(edits, "order by the event time alone, which leaves out late rows; lag and ROWS then take equal times by partition and offset")
	}
	switch x.Text {
	case "lead":
		x.Text = "lag"
		edits = append(edits, "write lag in place of lead, which gives each pair of rows with the later one")
	case "first_value", "last_value":
		x.Text = strings.TrimSuffix(x.Text, "_value")
		edits = append(edits, fmt.Sprintf("write %s in place of %s, which skips nulls", x.Text, written.Text))
	}
	if over.Frame.End.Sign < 0 && translate.IsAggregate(x.Text) {
		over.Frame.End = syntax.Bound{}
		if over.Frame.Unit == "rows" {
			edits = append(edits, "compute lag(x) in a subquery, and aggregate that up to the current row: ROWS 9 PRECEDING then stands for BETWEEN 10 PRECEDING AND 1 PRECEDING")
		} else {
			edits = append(edits, "end the frame at the current row, and subtract the sum or count over a shorter such frame")
		}
	}
	if e.trailing(r, &x) == nil {
		return nil
	}
	return edits
}

// bridge returns the first of the later inputs that equalities tie to both sides of a join, or nil.
func bridge(left, right node, later []node, terms []*expr) *header {
	for _, n := range later {
		if isTied(left, n, terms) && isTied(right, n, terms) {
			return n.head()
		}
	}
	return nil
}

func isTied(a, b node, terms []*expr) bool {
	return slices.ContainsFunc(terms, func(term *expr) bool {
		_, ok := equalityOf(term, a.head().has, b.head().has)
		return ok
	})
}

// noteOrder notes a join in which both sides can have many rows for a value, although another input could come between.
func (j *join) noteOrder(e *emitter, left, right *rows, keys []joinKey) {
	if j.bridge == nil || keys == nil || e.options.Prompt || identifies(left, keys, 0) || identifies(right, keys, 1) {
		return
	}
	between, second := j.bridge.label, j.right.head().label
	e.constants.Note(syntax.Errorf(j.at, "sql-join-order", "tables are joined in their written order, and this join is on no key of either side, so it can pair most of their rows").
		WithHint("write %s before %s in FROM, if that connects them by their keys", between, second))
}

// identifies reports whether one side's values of a join include a key. If the rows declare none, it goes by the names.
func identifies(r *rows, keys []joinKey, side int) bool {
	codes := each(keys, func(k joinKey) string { return strings.ToLower(k.values[side].Code) })
	if !r.hasKey() || slices.Contains(r.keyNames(), rowID) {
		return slices.ContainsFunc(codes, func(code string) bool { return strings.HasSuffix(code, "id") || strings.HasSuffix(code, "key") })
	}
	return slices.ContainsFunc(append([][]string{r.keyNames()}, r.unique...), func(key []string) bool {
		return !slices.ContainsFunc(key, func(name string) bool { return !slices.Contains(codes, strings.ToLower(translate.Name(name))) })
	})
}
