package capture

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators/columnar"
)

// A table that is declared with `from` follows migrations as a copy does:
//
//  1. What would make it broken or doubtful has it read again instead, within the running changefeed. See package reread.
//  2. Only the columns that the pipeline uses count. Another one is skipped from its first migration on, and the table
//     is read again once an edit uses it.
//  3. If it no longer fits its declaration, it stops the run like any source, but only after migrationPause.

// migrationPause is how long a migration may take between two statements, as between dropping a column and giving
// another its name.
const migrationPause = 5 * time.Second

// Follow implements dbcopy.Follower.
func (d *Declaration) Follow(used []string) {
	d.follows = true
	for _, column := range d.Schema.Columns {
		if name := ColumnName(column); !slices.Contains(used, column.Name) && !slices.Contains(d.Key, name) {
			d.unused = append(d.unused, name)
		}
	}
}

// Follower returns the connectors.SourcePlan.Origin of a source of one table.
func (d *Declaration) Follower() any {
	if !d.Replayable() {
		return nil
	}
	return d
}

// Follows reports whether the table follows migrations.
func (d *Declaration) Follows() bool { return d.follows }

// Unused returns the database's names of the declared columns that no result depends on, if the table follows migrations.
func (d *Declaration) Unused() []string { return d.unused }

// Needs reports whether a column is not among Unused.
func (d *Declaration) Needs(column string) bool { return !slices.Contains(d.unused, column) }

// NeededNames is ColumnNames without Unused.
func (d *Declaration) NeededNames(more ...string) []string {
	return slices.DeleteFunc(d.ColumnNames(more...), func(name string) bool { return !d.Needs(name) })
}

// Following is the part of a position by which a table follows migrations. Its slice is never modified.
type Following struct {
	// Skipped has the unused columns whose values the pipeline's rows may lack.
	Skipped []string `json:"skipped,omitempty"`
	// Replaces is the offset at which the unfinished snapshot has begun, if there are earlier rows.
	Replaces int64 `json:"replaces,omitempty"`
	// Again tells the next session why to read the table again. After a crash, the stream finds that anew.
	Again string `json:"-"`
}

// Skips reports whether a column is among Skipped.
func (f *Following) Skips(column string) bool { return slices.Contains(f.Skipped, column) }

// Skip adds a column to Skipped.
func (f *Following) Skip(env connectors.Env, column string) {
	if !f.Skips(column) {
		f.Skipped = append(slices.Clip(f.Skipped), column)
		Warn(env, "the column %s is no longer read, because it is missing, was altered or does not fit its type; no result uses it, so you can remove it from the schema", column)
	}
}

// Due returns why the position alone has the table read again, or "".
func (f *Following) Due(d *Declaration) string {
	for _, name := range f.Skipped {
		if slices.Contains(d.NeededNames(), name) {
			return "the column " + name + " is now used, and has not been read since it was altered"
		}
	}
	return f.Again
}

// ReadAgain prepares for a snapshot that replaces the rows before an offset. why can be a verdict's reason, whose
// consequences and remedies no longer apply.
func (f *Following) ReadAgain(env connectors.Env, offset int64, why string) {
	for _, rest := range []string{"; ", ", and the server", " (first ", " (if "} {
		why, _, _ = strings.Cut(why, rest)
	}
	Warn(env, "reading its table again, because %s", why)
	*f = Following{Replaces: offset}
}

// Step returns the replacement of all rows that is under way, or nil.
func (f *Following) Step() *reread.Step {
	if f.Replaces == 0 {
		return nil
	}
	return &reread.Step{Before: f.Replaces}
}

// Blank takes the values of the skipped columns out of a chunk. It first skips the unused ones with a value that does
// not fit their declaration. newColumn must return one that the Reader does not have, since that runs meanwhile.
func (f *Following) Blank(env connectors.Env, d *Declaration, c *Chunk, newColumn func(index int) Column) {
	if len(d.unused) == 0 || len(c.Rows) == 0 {
		return
	}
	for i, column := range d.Schema.Columns {
		name := ColumnName(column)
		if !d.Needs(name) && !f.Skips(name) && !c.fits(d, i, newColumn(i)) {
			f.Skip(env, name)
		}
		if f.Skips(name) {
			for _, r := range c.Rows {
				c.cells[r.cell+i].presence = skipped
			}
		}
	}
}

// fits reports whether all values of the declared column with an index can be read as its type.
func (c *Chunk) fits(d *Declaration, index int, column Column) bool {
	declared := d.Schema.Columns[index].Type
	parser, values := NewParser(d.Zone), columnar.NewBuffer(declared, len(c.Rows))
	for row, r := range c.Rows {
		switch v := c.Value(row, index); {
		case r.Op == Delete:
		case v.Presence == Null && !declared.Nullable, v.Presence == TooNew:
			return false
		case v.Presence == Present && (len(v.Text) > maxValue || column.Append(parser, values, v.Text) != nil):
			return false
		}
	}
	return true
}

// BeginReread makes a chunk without rows begin a replacement, if there is one, at a stamp.
func (c *Chunk) BeginReread(step *reread.Step, at int64) {
	if step != nil {
		c.Truncated, c.TruncatedAt = true, at
		c.Reread = &reread.Step{Begins: true, Before: step.Before, Span: step.Span}
	}
}

// EndReread makes a chunk without rows end it.
func (c *Chunk) EndReread(step *reread.Step, at int64) {
	if step != nil {
		c.Truncated, c.TruncatedAt = true, at
		c.Reread = &reread.Step{Begins: c.Reread != nil, Ends: true, Before: step.Before, Span: step.Span}
	}
}

// midMigration reports whether a session's error says that a following table does not fit, which the next statement of
// a migration may mend.
func (r *Reader) midMigration(err error) bool {
	if broken, ok := errors.AsType[*connectors.BrokenError](err); ok {
		return broken.Reversible && broken.Shared == "" && slices.ContainsFunc(r.members, func(m Member) bool { return m.follows && m.Env.Node == broken.Node })
	}
	blamed, ok := errors.AsType[*connectors.MemberError](err)
	return ok && blamed.Member < len(r.members) && r.members[blamed.Member].follows && errors.As(err, new(*connectors.SetupError))
}

var _ dbcopy.Follower = (*Declaration)(nil)
