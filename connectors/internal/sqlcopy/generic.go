package sqlcopy

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// genericTypes keeps a sink that began without dbcopy.Column.Declared from using those types (ADR 54). That holds for
// its later tables too, since a join cannot compare text with uuid. Its records then lack them, and so tell the next run.
type genericTypes struct {
	chosen bool
	last   map[string]redeclared // by the table's ID
}

type redeclared struct{ from, to *dbcopy.Table }

// chooseTypes precedes a connection's first event.
func (s *sink) chooseTypes(ctx context.Context) error {
	err := s.loadRecords(ctx)
	s.generic.chosen = s.generic.chosen || slices.ContainsFunc(s.records, func(r *record) bool { return r.Source.Undeclared() })
	return err
}

// tableOf returns an event's table as the sink copies it. The target may not have had the first events yet, so they
// count like records. A Drop does not: even a new sink can get one with an old definition.
func (g *genericTypes) tableOf(e dbcopy.Event) *dbcopy.Table {
	if e.Table.Undeclared() {
		g.chosen = g.chosen || e.Kind != dbcopy.Drop
		return e.Table
	}
	if !g.chosen {
		return e.Table
	}
	last := g.last[e.Table.ID]
	if last.from != e.Table { // rows share a statement only if they share the pointer
		last = redeclared{e.Table, e.Table.Redeclared(func(dbcopy.Column) string { return "" })}
		g.last[e.Table.ID] = last
	}
	if e.Kind == dbcopy.Drop {
		delete(g.last, e.Table.ID)
	}
	return last.to
}
