package sqlcopy

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

const renameFix = "rename it in the source, exclude it, or change the sink's tables"

func (s *sink) nameOf(source *dbcopy.Table) Name {
	schema, table := s.Name(source)
	return Name{s.conn.Fold(schema), s.conn.Fold(table)}
}

// stagingName returns a new name for a table that is not for readers.
func (s *sink) stagingName(schema string) Name {
	return Name{schema, s.id + "_" + strings.ToLower(rand.Text()[:12])}
}

// droppedName returns a free name under which to keep a table.
func (a *attempt) droppedName(ctx context.Context, name Name) (Name, error) {
	_, err := a.lookup(ctx, name)
	return Name{name.Schema, copysink.Dropped(name.Table, maxName, func(table string) bool {
		return a.catalog[name.Schema][table] != nil || a.holder(Name{name.Schema, table}) != nil
	})}, err
}

// holder returns the table that has reserved a name and still wants it, or nil.
func (a *attempt) holder(name Name) *record {
	for _, r := range a.records {
		if r.Target == name && !r.Dropped && !r.Orphan && a.nameOf(r.Source) == name {
			return r
		}
	}
	return nil
}

// occupant returns the table whose copy has a name and can be moved, or nil.
func (a *attempt) occupant(name Name) *job {
	i := slices.IndexFunc(a.jobs, func(j *job) bool {
		return j.Copy != nil && j.Copy.Name == name && !j.Orphan && a.refusals[j.Source.ID] == nil
	})
	if i < 0 {
		return nil
	}
	return a.jobs[i]
}

// checkNames refuses a table with a name that the target cannot have.
func (a *attempt) checkNames(_ context.Context, j *job) error {
	if j.Dropped && j.begun == nil {
		return nil
	}
	name := a.nameOf(j.Source)
	parts := []string{name.Schema, name.Table}
	for _, c := range j.Source.Columns {
		parts = append(parts, c.Name)
	}
	for _, part := range parts {
		if err := a.conn.CheckName(part); err != nil {
			a.refuse(j.record, fmt.Sprintf("the target cannot have the name %q: %v", part, err), renameFix)
		}
	}
	if name.Table == RecordsTable || name.Table == sqlsink.MarkersTable {
		a.refuse(j.record, fmt.Sprintf("the sink records its progress in %s", name), renameFix)
	}
	return nil
}

// reserve sets a table's Target, or refuses the table.
func (a *attempt) reserve(ctx context.Context, j *job) error {
	name := a.nameOf(j.Source)
	placed := j.Copy != nil && j.Copy.Name == name
	if j.Dropped || placed && !a.audits && j.begun == nil {
		return nil
	}
	if other := a.holder(name); other != nil && other != j.record {
		a.refuse(j.record, fmt.Sprintf("%s is the copy of %s", name, dbcopy.Display(other.Source.Schema, other.Source.Name)),
			"rename or exclude one of them, or put {schema} into the sink's tables")
		return nil
	}
	found, err := a.lookup(ctx, name)
	switch {
	case err != nil:
		return err
	case found != nil && found.Fault.Problem != "":
		a.refuse(j.record, found.Fault.Problem, found.Fault.Fix)
	case found == nil || placed || a.occupant(name) != nil:
		j.Target = name
	case j.Copy == nil && !slices.ContainsFunc(a.records, func(r *record) bool { return r.Copy != nil && r.Copy.Name == name }):
		return a.takeOver(ctx, j, name, found)
	default:
		a.refuse(j.record, fmt.Sprintf("another table has the name %s", name), "rename or drop that table in the target")
	}
	return nil
}

// takeOver makes a foreign table the copy, if it is unused or the user has asked for that.
func (a *attempt) takeOver(ctx context.Context, j *job, name Name, found *Relation) error {
	others := fmt.Sprintf("FROM %s WHERE target = %s AND NOT %s", a.recordsSQL(), a.conn.Text(name.String()), a.ownSQL())
	j.Target = name
	used, err := a.conn.Query(ctx, fmt.Sprintf("(SELECT 1 FROM %s LIMIT 1) UNION ALL (SELECT 1 %s)", name.SQL(a.conn), others))
	if err != nil {
		return err
	}
	if len(used) > 0 && !a.link.TakesOver {
		j.Target = Name{}
		a.refuse(j.record, fmt.Sprintf("%s has rows that this sink has not written, or belongs to another sink", name),
			"to replace its rows, run once with --rebuild-state "+a.env.Node)
		return nil
	}
	j.Copy = &table{Name: name, Snapshot: noSnapshot, ByName: true}
	j.Copy.observe(found)
	return a.conn.Run(ctx, "DELETE "+others)
}

// retire drops or renames the copy of a table that the source has dropped.
func (a *attempt) retire(ctx context.Context, j *job) error {
	if !j.Dropped || j.Copy == nil || j.Copy.Kept {
		return nil
	}
	if a.ApplyDrops {
		name := j.Copy.Name
		j.Copy = nil
		return a.drop(ctx, name)
	}
	name, err := a.droppedName(ctx, a.nameOf(j.Source))
	if err != nil {
		return err
	}
	return a.rename(ctx, j, name)
}

// place gives a copy its reserved name. Another that still has it steps aside, since the two may swap names.
func (a *attempt) place(ctx context.Context, j *job) error {
	if j.Dropped || j.Copy == nil || j.Copy.Name == j.Target {
		return nil
	}
	if other := a.occupant(j.Target); other != nil {
		if err := a.rename(ctx, other, a.stagingName(j.Target.Schema)); err != nil {
			return other.blame(err)
		}
	}
	return a.rename(ctx, j, j.Target)
}

func (a *attempt) rename(ctx context.Context, j *job, to Name) error {
	if err := a.makeRoom(ctx, to); err != nil {
		return err
	}
	next := j.Copy.clone()
	next.Name, next.Kept = to, j.Dropped
	delete(a.catalog[j.Copy.Name.Schema], j.Copy.Name.Table)
	return a.alter(ctx, j, j.Copy, Alteration{Rename: to}, next)
}

// makeRoom prepares for a new table: it creates the schema, and notes that the name is taken.
func (a *attempt) makeRoom(ctx context.Context, name Name) error {
	_, err := a.lookup(ctx, name)
	if err == nil && len(a.catalog[name.Schema]) == 0 {
		err = a.conn.CreateSchema(ctx, name.Schema)
	}
	if err == nil {
		a.catalog[name.Schema][name.Table] = &Relation{}
	}
	return err
}

func (a *attempt) drop(ctx context.Context, name Name) error {
	delete(a.catalog[name.Schema], name.Table)
	return a.conn.Run(ctx, "DROP TABLE "+name.SQL(a.conn))
}
