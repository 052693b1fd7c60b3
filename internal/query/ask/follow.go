package ask

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
)

// Screen is a Writer that can replace what it shows.
type Screen interface {
	Writer
	// Height returns how many rows fit.
	Height() int
	// Redraw shows the rows written since the last call, which are the first of total.
	Redraw(total int64) error
}

// following passes on a table that keeps changing: whole to a Screen, and otherwise as changes.
type following struct {
	run *run

	schema  *columnar.Schema // with the column change
	changes *columnar.Buffer

	screen   Screen
	encoder  *rowEncoder
	identity columnar.Keys
	rows     map[string]*shownRow // by the table's key
}

// shownRow is a row as a rowEncoder writes it.
type shownRow struct{ key, values []byte }

// prepareToFollow plans a SELECT again if out cannot apply its order and limit, or gets its changes.
func (p *Plan) prepareToFollow(out Writer) error {
	_, redraws := out.(Screen)
	s, table := p.selection, p.chain.Table != nil
	switch {
	case s == nil, table && redraws, !table && len(s.result.Order) == 0:
		return nil
	case s.result.Limit >= 0 || s.result.Offset > 0:
		s.nested = true
	case len(s.result.Order) > 0:
		return p.sql.errorAt(p.sql.tree.Query.OrderAt, question.Errorf(question.BadQuery,
			"rows and changes that keep coming cannot be sorted; add a LIMIT, or leave out ORDER BY or --follow"))
	}
	s.changes = !redraws
	return p.build()
}

// follow prepares a query that does not end, and returns the columns that it writes.
func (r *run) follow() (*columnar.Schema, error) {
	screen, redraws := r.out.(Screen)
	switch table := r.chain.Table != nil; {
	case !table && r.q.Order != nil:
		return nil, question.Invalid("order", "rows that keep coming cannot be sorted; group them, or leave out --follow")
	case !table:
		return r.Schema(), nil
	case redraws:
		r.follows = &following{run: r, screen: screen, encoder: newRowEncoder(r.chain), rows: map[string]*shownRow{}}
		return r.Schema(), nil
	case r.q.Order != nil || r.q.Limit != "":
		return nil, question.Invalid("follow", "except on a terminal it writes a table's changes, which take no --order or --limit")
	}
	change := columnar.Column{Name: connectors.ChangeColumn, Type: columnar.Type{Kind: columnar.String}}
	schema, err := columnar.NewSchema(append([]columnar.Column{change}, r.Schema().Columns...)...)
	if err != nil {
		rename := "--select"
		if r.sql != nil {
			rename = "AS"
		}
		return nil, question.Invalid("follow", "it adds the column change, which the rows have already; rename theirs with %s", rename)
	}
	r.follows = &following{run: r, schema: schema, changes: columnar.NewBuffer(change.Type, 0)}
	return schema, nil
}

// apply takes upserts and deletes.
func (f *following) apply(b *columnar.Batch) error {
	if f.screen == nil {
		return f.writeChanges(b)
	}
	e := f.encoder
	e.begin(b)
	e.encoder.Encode(b, f.run.chain.Key, 1, &f.identity)
	for i, row := range e.rows {
		id := f.identity.Key(row)
		if b.Back != nil && b.Back[row] {
			delete(f.rows, string(id))
			continue
		}
		shown := f.rows[string(id)]
		if shown == nil {
			shown = &shownRow{}
			f.rows[string(id)] = shown
		}
		shown.key, shown.values = e.appendKey(shown.key[:0], i), e.appendValues(shown.values[:0], i)
	}
	return nil
}

func (f *following) writeChanges(b *columnar.Batch) error {
	f.changes.Reset(f.changes.Type)
	for row := range b.Rows {
		if b.Back != nil && b.Back[row] {
			f.changes.AppendString(connectors.ChangeDelete)
		} else {
			f.changes.AppendString(connectors.ChangeSet)
		}
	}
	f.run.summary.Rows += int64(b.Len())
	cols := append([]arrow.Array{f.changes.Array()}, b.Cols[:len(f.schema.Columns)-1]...)
	return f.run.out.Write(&columnar.Batch{Schema: f.schema, Cols: cols, Rows: b.Rows, Sel: b.Sel})
}

func (f *following) redraw() error {
	skip := min(f.run.skip, int64(len(f.rows)))
	total := min(int64(len(f.rows))-skip, f.run.settings.Limit)
	room := int(skip) + min(int(total), f.screen.Height())
	var best []*shownRow
	for _, row := range f.rows {
		if at, _ := slices.BinarySearchFunc(best, row, func(a, b *shownRow) int { return bytes.Compare(a.key, b.key) }); at < room {
			best = slices.Insert(best[:min(len(best), room-1)], at, row)
		}
	}
	out := newRowDecoder(f.run.Schema(), f.screen.Write)
	for _, row := range best[skip:] {
		if err := out.add(row.values); err != nil {
			return err
		}
	}
	f.run.summary.Rows = total
	return cmp.Or(out.flush(), f.screen.Redraw(total))
}
