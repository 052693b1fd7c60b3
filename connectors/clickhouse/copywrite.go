package clickhouse

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pertable"
)

// copyState is the sink's own part of a copy's state.
type copyState struct {
	// UUID is that of the table. One that was restored or cloned has the same comment, but another UUID.
	UUID string
	// While rows are being replaced, those before this version are old. It has the parts that block.keep describes.
	Ms, Offset int64 `json:",omitempty"`
	// Staging takes the new rows if the copy's table cannot, and then its place.
	Staging string `json:",omitempty"`
}

// copyWrite is one step. Each of its statements can be repeated, and the last records the state.
type copyWrite struct {
	*copies
	*pertable.Step
	copyState
	table *table // the copy
	into  *table // that, or the staging table
}

// Write implements pertable.Target.
func (cs *copies) Write(ctx context.Context, step *pertable.Step) error {
	w := &copyWrite{copies: cs, Step: step, copyState: pertable.Own[copyState](step.State)}
	if err := w.prepare(ctx); err != nil {
		return err
	}
	if err := w.alter(ctx); err != nil {
		return err
	}
	for _, d := range step.Chunks(cs.blockBytes) {
		if err := w.insertKeepingDropped(ctx, d); err != nil {
			return err
		}
	}
	if err := w.remove(ctx); err != nil {
		return err
	}
	return w.finish(ctx)
}

// prepare finds the tables.
func (w *copyWrite) prepare(ctx context.Context) (err error) {
	if w.table, err = w.find(ctx, w.Copy); err != nil {
		return err
	}
	if !w.Begins && w.UUID != w.table.UUID {
		return pertable.ErrStale
	}
	w.UUID = w.table.UUID
	if err := cmp.Or(checkNames(w.Next.Shape), w.table.describe(ctx, w.client)); err != nil {
		return err
	}
	if w.Begins || w.Staging == "" {
		if err := w.CheckColumns(func(c pertable.Column) bool { return w.table.column(c) != nil }); err != nil {
			return err
		}
	}
	if w.Clears {
		w.Ms, w.Offset = versionMs(w.Rows()), w.Rows().From
	}
	if w.Begins {
		if err := w.stage(ctx); err != nil {
			return err
		}
	}
	if w.Staging == "" {
		w.into = w.table
		if !w.table.canBecome(w.Next.Shape) {
			return pertable.ErrStale
		}
		return nil
	}
	if w.into, err = findTable(ctx, w.client, w.beside(w.Staging)); w.into == nil {
		return cmp.Or(err, pertable.ErrStale)
	}
	return w.into.describe(ctx, w.client)
}

// stage drops the staging table of an abandoned snapshot, and creates one if the new snapshot needs it.
func (w *copyWrite) stage(ctx context.Context) error {
	if w.Staging != "" {
		if err := w.drop(ctx, w.beside(w.Staging)); err != nil {
			return err
		}
		w.Staging = ""
	}
	if w.table.canBecome(w.Next.Shape) {
		return nil
	}
	w.Staging = w.stagingPrefix() + pertable.Hash(w.Next.Source.ID, w.Next.Delivery)
	return w.create(ctx, w.beside(w.Staging), w.Next.Shape, "")
}

func (w *copyWrite) alter(ctx context.Context) error {
	statements := w.into.alterations(w.Next.Shape)
	for _, statement := range statements {
		if err := w.change(ctx, w.Copy, statement); err != nil {
			return err
		}
	}
	if statements == nil {
		return nil
	}
	return w.into.describe(ctx, w.client)
}

// insertKeepingDropped joins the rows with the old values of dropped columns, since a version replaces the whole row.
func (w *copyWrite) insertKeepingDropped(ctx context.Context, d connectors.Delivery) error {
	if w.Next.Shape.Dropped() == nil {
		return w.insert(ctx, w.into.name(), d)
	}
	rows := w.beside(w.stagingPrefix() + rand.Text())
	if err := w.create(ctx, rows, w.Next.Shape, ""); err != nil {
		return err
	}
	err := w.insert(ctx, rows, d)
	if err == nil {
		err = w.runOn(ctx, w.table, w.joinSQL(rows))
	}
	return cmp.Or(err, w.drop(ctx, rows))
}

func (w *copyWrite) joinSQL(rows name) string {
	var values, old, oldKey, newKey, equal []string
	for i, c := range w.Next.Shape.Columns {
		value := "n." + ident(c.Def.Name)
		switch has := w.table.column(c); {
		case has == nil:
		case c.Dropped:
			old = append(old, has.Name)
			value = fmt.Sprintf("coalesce(%s, o.%s)", value, ident(has.Name))
		case slices.Contains(w.Next.Shape.Key, i):
			oldKey, newKey = append(oldKey, has.Name), append(newKey, c.Def.Name)
			equal = append(equal, value+" = o."+ident(has.Name))
		}
		values = append(values, value)
	}
	before := fmt.Sprintf("SELECT %s FROM %s FINAL WHERE (%s) IN (SELECT %s FROM %s)",
		idents(slices.Concat(oldKey, old)), w.table.name().SQL(), idents(oldKey), idents(newKey), rows.SQL())
	return fmt.Sprintf("INSERT INTO %s (%s, %s, %s) SETTINGS insert_deduplicate = 0 SELECT %s, n.%[3]s, n.%[4]s FROM %[6]s AS n LEFT JOIN (%s) AS o ON %s",
		w.into.name().SQL(), idents(flatRows(w.Next.Shape).Names()), versionColumn, deletedColumn,
		strings.Join(values, ", "), rows.SQL(), before, strings.Join(equal, " AND "))
}

func (w *copyWrite) insert(ctx context.Context, into name, d connectors.Delivery) error {
	var rejected error
	single := &sink{target: w.target(into, w.Next.Shape), env: w.env, client: w.client}
	single.first.delivery = "earlier" // a Strict insert leaves out no row, so watchDrop has nothing to find
	err := single.Deliver(ctx, d, func(_ connectors.RowID, why error) { rejected = cmp.Or(rejected, w.explain(why)) })
	return cmp.Or(err, rejected)
}

// explain returns the error of a step with a rejected row.
func (w *copyWrite) explain(why error) error {
	if value, ok := errors.AsType[*valueError](why); ok {
		for _, c := range w.Next.Shape.Columns {
			if c.Def.Name == value.name && isFitted(c) {
				return &pertable.MisfitError{Column: c, Why: why}
			}
		}
	}
	return pertable.Rejected(why)
}

// finish removes the old rows if the new ones are complete, and records the state.
func (w *copyWrite) finish(ctx context.Context) error {
	w.Next.SetOwn(w.copyState)
	if w.Complete() && w.Ms != 0 {
		w.Next.SetOwn(copyState{UUID: w.into.UUID})
		if err := w.runOn(ctx, w.into, w.sweepSQL(w.Ms, w.Offset)); err != nil {
			return err
		}
	}
	switch {
	case w.Next.String() == w.State.String():
		return nil
	case !w.Complete() || w.into == w.table:
		return w.Save(ctx, w.Copy, w.Next)
	}
	if err := w.run(ctx, commentSQL(w.into.name(), w.Next)); err != nil {
		return err
	}
	return w.replace(ctx)
}

// replace puts the staging table in the copy's place. The old table stays if the user has added to it.
func (w *copyWrite) replace(ctx context.Context) error {
	created, err := query[struct{ Statement string }](ctx, w.client, "SHOW CREATE TABLE "+w.table.name().SQL())
	if err != nil || created == nil {
		return cmp.Or(err, pertable.ErrChanged)
	}
	other, keep := w.into.name(), w.table.hasAdditions(created[0].Statement, w.into)
	if keep { // before the exchange, since List drops what a crash leaves under a staging name
		other = nameOf(w.ReserveDroppedName())
		if err := w.change(ctx, w.Copy, "RENAME TABLE "+w.into.name().SQL()+" TO "+other.SQL()); err != nil {
			return err
		}
	}
	if err := w.change(ctx, w.Copy, "EXCHANGE TABLES "+other.SQL()+" AND "+w.table.name().SQL()); err != nil {
		return err
	}
	if !keep {
		return w.drop(ctx, other)
	}
	if logger := w.env.Logger; logger != nil {
		logger.Warn(fmt.Sprintf("%s was replaced for a new type or key; your columns, indexes and settings stay in %s; add them again, and then drop that table", w.Name, other.table))
	}
	return nil
}

// sweepSQL deletes the rows before a version, by one that any new row of their key exceeds, however late this runs.
func (w *copyWrite) sweepSQL(ms, offset int64) string {
	first := fmt.Sprintf("bitShiftLeft(toUInt128(%d), 80) + bitShiftLeft(toUInt128(%d), 32)", ms, offset)
	return fmt.Sprintf("INSERT INTO %s (%s, %s, %s) SETTINGS insert_deduplicate = 0 SELECT %[2]s, toUInt128(%[5]s - 1), 1 FROM %[1]s FINAL WHERE %[3]s < %[5]s",
		w.into.name().SQL(), idents(w.Next.Shape.KeyNames()), versionColumn, deletedColumn, first)
}

func (w *copyWrite) beside(table string) name { return name{w.Name.Schema, table} }
