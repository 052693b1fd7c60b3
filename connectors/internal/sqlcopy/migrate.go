package sqlcopy

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// migrate runs the DDL that precedes the rows.
func (a *attempt) migrate(ctx context.Context) error {
	if err := a.dropStaging(ctx); err != nil { // of failed attempts
		return err
	}
	if err := a.each(ctx, a.checkNames, a.reserve, a.addKey, a.stage); err != nil {
		return err
	}
	var altered []Name
	_ = a.each(ctx, func(_ context.Context, j *job) error {
		if change, _ := a.reshape(j, j.Copy); j.Copy != nil && (j.Dropped || j.Copy.Name != j.Target || change.changesColumns()) {
			altered = append(altered, j.Copy.Name)
		}
		return nil
	})
	if err := a.conn.LockTables(ctx, altered); err != nil {
		return err
	}
	return a.each(ctx, a.retire, a.place, a.alterColumns, a.indexReferences)
}

// stage creates the tables for the snapshots that begin.
func (a *attempt) stage(ctx context.Context, j *job) (err error) {
	if j.begun != nil {
		j.Staged, err = a.createStaging(ctx, j.begun)
	}
	if j.compared != nil && err == nil {
		j.Compared, err = a.createStaging(ctx, j.compared)
	}
	return err
}

func (a *attempt) createStaging(ctx context.Context, source *dbcopy.Table) (*table, error) {
	t := &table{Name: a.stagingName(a.nameOf(source).Schema), Columns: columnsOf(a.conn, source), Snapshot: source.Snapshot}
	if err := a.makeRoom(ctx, t.Name); err != nil {
		return nil, err
	}
	var columns []Column
	for _, c := range t.Columns {
		columns = append(columns, c.Column)
	}
	return t, a.conn.Create(ctx, t.Name, columns, keyOf(source))
}

// merged returns the definition of the snapshot that the delivery completes, or nil.
func (j *job) merged() *dbcopy.Table {
	if !j.ended || j.Staged == nil {
		return nil
	}
	return j.definitions[j.Staged.Snapshot]
}

// reshape returns what gives a table the columns of the delivery's end. next is nil if there is nothing to do.
func (a *attempt) reshape(j *job, t *table) (change Alteration, next *table) {
	if t == nil {
		return change, nil
	}
	source, defaults := j.definitions[t.Snapshot], j.defaults
	refilled := t == j.Copy && j.merged() != nil
	if refilled {
		source, defaults = j.merged(), nil
	}
	if source == nil {
		return change, nil
	}
	change, next = t.reshape(&table{Columns: columnsOf(a.conn, source)}, defaults, func(c column) bool {
		excluded := slices.Contains(source.Excluded, c.ID) || t.ByName && a.excludes(source, c.Name)
		return excluded || a.ApplyDrops && !c.Kept
	})
	change.Refilled = refilled
	if refilled && (!next.keyed() || slices.ContainsFunc(change.Change, Change.Retypes)) {
		next.Snapshot = noSnapshot // the changes from before the new snapshot no longer fit
	}
	return change, next
}

// excludes reports whether the source's options leave out a column of a table that they match.
func (s *sink) excludes(t *dbcopy.Table, column string) bool {
	origin := s.link.Origin
	return origin != nil && origin.Copies(t.Schema, t.Name, "") && !origin.Copies(t.Schema, t.Name, column)
}

func (a *attempt) alterColumns(ctx context.Context, j *job) (err error) {
	for _, t := range []*table{j.Staged, j.Copy} {
		switch change, next := a.reshape(j, t); {
		case next == nil:
		case !change.changesColumns():
			*t = *next
		case change.Refilled && !next.keyed():
			err = a.saveAndAlter(ctx, j, change, next)
		default:
			err = a.alter(ctx, j, t, change, next)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// saveAndAlter alters a copy whose rows will all be replaced. If they have values in kept columns, it first saves
// them in another table.
func (a *attempt) saveAndAlter(ctx context.Context, j *job, change Alteration, next *table) error {
	t := j.Copy
	var columns []string
	filled := "1 = 0"
	for i, c := range slices.DeleteFunc(slices.Clone(t.Columns), func(c column) bool { return slices.Contains(change.Drop, c.Name) }) {
		columns = append(columns, a.conn.Ident(c.Name))
		if next.Columns[i].Kept {
			filled += " OR " + columns[i] + " IS NOT NULL"
		}
	}
	rows, err := a.conn.Query(ctx, fmt.Sprintf("SELECT 1 FROM %s WHERE %s LIMIT 1", t.Name.SQL(a.conn), filled))
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		return a.alter(ctx, j, t, change, next)
	}
	saved, err := a.droppedName(ctx, t.Name)
	if err != nil {
		return err
	}
	a.catalog[saved.Schema][saved.Table] = &Relation{}
	if err := a.conn.Run(ctx, fmt.Sprintf("CREATE TABLE %s AS SELECT %s FROM %s", saved.SQL(a.conn), list(columns), t.Name.SQL(a.conn))); err != nil {
		return err
	}
	if err := a.alter(ctx, j, t, change, next); err != nil {
		_ = a.drop(ctx, saved) // or each attempt would leave one in MySQL
		return err
	}
	sqlsink.Warn(a.env, "no key connects the old rows of %s to the new ones; %s keeps them, with the values of dropped columns", t.Name, saved)
	return nil
}

// indexReferences keeps each cascade from reading a whole table.
func (a *attempt) indexReferences(ctx context.Context, j *job) error {
	t := j.tableFor(j.Source)
	if t == nil || j.referring == nil {
		return nil
	}
	var change Alteration
	next := t.clone()
	for _, id := range j.referring {
		if c := next.column(id); c != nil && !c.Indexed {
			c.Indexed = true
			change.Index = append(change.Index, c.Column)
		}
	}
	if change.Index == nil {
		return nil
	}
	return a.alter(ctx, j, t, change, next)
}

// alter turns a table into next. Where that commits by itself, the record first gets both outcomes.
func (a *attempt) alter(ctx context.Context, j *job, t *table, change Alteration, next *table) error {
	if !a.conn.TransactionalDDL() {
		next.Version, next.Identity = "millrace "+rand.Text(), ""
		t.Next = next
		if err := a.save(ctx, j.record); err != nil {
			return err
		}
	}
	change.Table, change.Version = t.Name, next.Version
	*t = *next
	return a.conn.Alter(ctx, change)
}
