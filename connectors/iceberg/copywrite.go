package iceberg

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"

	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/connectors/internal/pertable"
)

// stagingBranch collects a source's snapshot that takes several deliveries. The last moves it to main, with its schema.
const stagingBranch = "millrace_staging"

// copyState is the sink's own part of a copy's state.
type copyState struct {
	Fields   map[int]int // the IDs in the current schema, by pertable.Column.ID; nil before the first snapshot
	Sequence int64       // of the last commit of rows to main
	// Staged describes the schema of the files in stagingBranch, which the catalog does not know yet.
	Staged string `json:",omitempty"`
}

// Write implements pertable.Target. A step is one commit.
func (cs *copies) Write(ctx context.Context, step *pertable.Step) error {
	loaded, err := cs.loadCopy(ctx, step.Copy)
	if err != nil {
		return err
	}
	own := pertable.Own[copyState](step.State)
	base, err := own.base(loaded, step)
	if err != nil {
		return err
	}
	change, err := cs.writeRows(ctx, loaded, base, step)
	if err != nil {
		cs.upkeep(ctx, nil)
		return cs.session.unlessOutdated(ctx, loaded, err)
	}
	schema, u := base.Schema(base.SchemaID), catalog.Update{Branch: stagingBranch}
	own.Staged = pertable.Hash(schema.Fields)
	if step.Complete() {
		u = catalog.Update{Branch: table.Main, Schema: schema, EndBranch: stagingBranch}
		own = copyState{Fields: map[int]int{}, Sequence: loaded.LastSequence + 1}
		for i, c := range step.Next.Shape.Columns {
			own.Fields[c.ID] = schema.Fields[i].ID
		}
	}
	step.Next.SetOwn(own)
	now, err := cs.commitCopy(ctx, loaded, base, change, u, step.Next)
	if !step.Complete() { // nothing expires beside a branch
		now = nil
	}
	cs.upkeep(ctx, now)
	return err
}

// writeRows writes the data files, as a mirror does.
func (cs *copies) writeRows(ctx context.Context, loaded, base *catalog.Table, step *pertable.Step) (change table.Change, _ error) {
	cs.columns, cs.key = step.Next.Shape.Schema(), step.Next.Shape.Key
	b, err := cs.inspect(base, nil)
	if err != nil {
		return change, err
	}
	rows := step.Rows()
	d := &draft{input: cs.newInput(rows, b, base), basis: basis{from: rows.From}, env: cs.env, session: cs.session, discard: cs.discard, table: base,
		clears: step.Clears, removed: step.IsRemoved, dropped: droppedColumns{step.Next.Shape.Dropped(), loaded}}
	if err = d.write(ctx); err != nil {
		d.dropFiles(0)
	}
	if errors.Is(err, errHeldBack) {
		err = pertable.Rejected(d.rejected[slices.MinFunc(slices.Collect(maps.Keys(d.rejected)), compareRows)])
	}
	return d.change, err
}

// base returns the table as a step writes to it: with the next schema, and with the staged files if a snapshot continues.
func (own copyState) base(loaded *catalog.Table, step *pertable.Step) (*catalog.Table, error) {
	continues := !step.Begins && step.State.Before != nil
	current := loaded.Schema(loaded.SchemaID)
	if err := step.CheckColumns(func(c pertable.Column) bool { return own.field(current, c) != nil || continues && !c.Dropped }); err != nil {
		return nil, err
	}
	for _, f := range current.Fields {
		if own.Fields != nil && !slices.Contains(slices.Collect(maps.Values(own.Fields)), f.ID) {
			return nil, fault("drop that column", "%s has the column %q, which the sink has not added, and would lose when it rewrites a file", step.Name, f.Name)
		}
	}
	base := *loaded
	schema, retyped := own.schema(loaded, step.Next.Shape)
	base.Schemas, base.SchemaID = []table.Schema{schema}, schema.ID
	switch {
	case continues:
		base.CurrentID = loaded.Refs[stagingBranch].SnapshotID
		if base.Current() == nil || own.Staged != pertable.Hash(schema.Fields) {
			return nil, pertable.ErrStale
		}
	case !step.Begins && (retyped || loaded.RolledBack(own.Sequence)):
		return nil, pertable.ErrStale
	}
	return &base, nil
}

// schema returns that of a shape, with the ID that a catalog gives it. A column of another type becomes a new field.
func (own copyState) schema(loaded *catalog.Table, shape pertable.Shape) (s table.Schema, retyped bool) {
	current := loaded.Schema(loaded.SchemaID)
	s = table.Schema{Kind: table.Struct, Fields: copyFields(shape)}
	last := loaded.LastFieldID()
	for i, c := range shape.Columns {
		if has := own.field(current, c); has != nil && (c.Dropped || has.Type.SQL() == s.Fields[i].Type.SQL()) {
			s.Fields[i].ID, s.Fields[i].Type = has.ID, has.Type
		} else {
			number(s.Fields[i:i+1], &last)
			retyped = retyped || has != nil
		}
	}
	for _, known := range slices.Concat([]table.Schema{*current}, loaded.Schemas) {
		if reflect.DeepEqual(known.Fields, s.Fields) {
			return known, retyped
		}
		s.ID = max(s.ID, known.ID+1)
	}
	return s, retyped
}

// field returns that of a column, or nil.
func (own copyState) field(s *table.Schema, c pertable.Column) *table.Field {
	for i, f := range s.Fields {
		if f.ID == own.Fields[c.ID] || own.Fields == nil && f.Name == c.Def.Name {
			return &s.Fields[i]
		}
	}
	return nil
}
