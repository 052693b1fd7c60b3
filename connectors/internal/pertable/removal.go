package pertable

import (
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators/columnar"
)

// A dbcopy.Remove deletes rows from before its delivery through Step.Removed, and turns those of earlier events of its
// delivery into deletes.

// spanIn returns the span of a dbcopy.Remove with the names that some columns have, or nil if they lack one.
func spanIn(columns []dbcopy.Column, remove dbcopy.Event) (span reread.Span) {
	for _, all := range remove.Span {
		all = slices.Clone(all)
		for i, b := range all {
			was := slices.IndexFunc(remove.Table.Columns, func(c dbcopy.Column) bool { return c.Name == b.Column })
			now := slices.IndexFunc(columns, func(c dbcopy.Column) bool { return was >= 0 && c.ID == remove.Table.Columns[was].ID })
			if now < 0 {
				return nil
			}
			all[i].Column = columns[now].Name
		}
		span = append(span, all)
	}
	return span
}

// keyFilter returns reread.Span.Filter for the key of a definition, or ErrStale.
func keyFilter(t *dbcopy.Table, span reread.Span) (func(key []byte) bool, error) {
	var key []columnar.Column
	for _, i := range t.Key {
		key = append(key, columnar.Column{Name: t.Columns[i].Name, Type: t.Columns[i].Type})
	}
	filter, err := span.Filter(key)
	if span == nil || err != nil {
		return nil, ErrStale
	}
	return filter, nil
}

// planRemovals sets Removed and IsRemoved.
func (s *Step) planRemovals() (err error) {
	if s.part.removals == nil || s.Clears {
		return nil
	}
	if s.State.Before != nil { // the old rows are divided between two snapshots
		return ErrStale
	}
	source := s.Next.Source
	for _, remove := range s.part.removals {
		span := spanIn(source.Columns, remove)
		if span == nil {
			return ErrStale
		}
		s.Removed = append(s.Removed, span...)
	}
	s.IsRemoved, err = keyFilter(source, s.Removed)
	return err
}

// undoRemoved returns a Change in which the rows that a later event of the part removes are deletes.
func (p *part) undoRemoved(e dbcopy.Event) (dbcopy.Event, error) {
	for _, remove := range p.removals {
		if !isBefore(e.At, remove.At) {
			continue
		}
		isRemoved, err := keyFilter(e.Table, spanIn(e.Table.Columns, remove))
		if err != nil {
			return e, err
		}
		var keys columnar.Keys
		new(columnar.KeyEncoder).EncodeValues(e.Rows, e.Table.Key, &keys)
		rows := *e.Rows
		rows.Back = make([]bool, rows.Rows)
		for row := range rows.Back {
			rows.Back[row] = e.Rows.Back != nil && e.Rows.Back[row] || isRemoved(keys.Key(int32(row)))
		}
		e.Rows = &rows
	}
	return e, nil
}

func isBefore(a, b connectors.RowID) bool {
	return a.Offset < b.Offset || a.Offset == b.Offset && a.Row < b.Row
}
