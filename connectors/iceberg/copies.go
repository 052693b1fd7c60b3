package iceberg

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/connectors/internal/pertable"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// stateProperty has the state of a copy.
const stateProperty = "millrace.copy"

// copies is the pertable.Target of a sink with `tables`. It turns one sink, and its session, to each table in turn.
type copies struct {
	sink
	common *target // without a table
}

func planCopies(cfg spec.Config, o *copysink.Options) (*connectors.SinkPlan, error) {
	if err := pertable.Refuse(cfg, "zone", "mode", "partition_by"); err != nil {
		return nil, err
	}
	if slices.Contains(strings.Split(o.Schema, "."), "") {
		return nil, spec.Errorf(cfg.Get("tables").Pos, "bad-value", "tables %s: want a namespace and a table, as in shop.{table}", cfg.Get("tables").Show())
	}
	common, err := planAccess(cfg)
	if err != nil {
		return nil, err
	}
	common.mode, common.zone = mirrorMode, time.UTC
	open := func(ctx context.Context, env connectors.Env) (pertable.Target, error) {
		s, err := common.connect(ctx, env)
		if err == nil && !common.vended {
			if _, err = s.access.Signer(); err != nil {
				s.Close()
			}
		}
		return &copies{sink{env: env, session: s}, common}, err
	}
	return pertable.Config{Options: *o, Open: open}.Plan(planOutbox(cfg), condition), nil
}

// List implements pertable.Target.
func (cs *copies) List(ctx context.Context, namespace string) (found []pertable.Copy, _ error) {
	if cs.turnTo(pertable.Name{Schema: namespace, Table: "*"}) != nil { // Create refuses it
		return nil, nil
	}
	names, err := cs.session.List(ctx)
	for _, name := range names {
		c := pertable.Copy{Name: pertable.Name{Schema: namespace, Table: name}}
		var loaded *catalog.Table
		switch loaded, c.Err = cs.loadName(ctx, c.Name); {
		case errors.Is(c.Err, connectors.ErrTransient):
			return nil, c.Err
		case c.Err == nil:
			c.State, c.Err = pertable.ParseState(loaded.Properties[stateProperty])
			c.Empty = loaded.Current() == nil || loaded.Current().Summary["total-records"] == "0"
			c.Lost = c.State.Before == nil && loaded.RolledBack(pertable.Own[copyState](c.State).Sequence)
		}
		found = append(found, c)
	}
	return found, err
}

// Create implements pertable.Target.
func (cs *copies) Create(ctx context.Context, c pertable.Copy) error {
	if err := cs.turnTo(c.Name); err != nil {
		return err
	}
	schema := table.Schema{Kind: table.Struct, Fields: copyFields(c.State.Shape)}
	number(schema.Fields, new(0))
	properties := cs.properties()
	properties[stateProperty] = c.State.String()
	if err := cs.session.Client.Create(ctx, schema, table.Spec{Fields: []table.PartitionField{}}, properties, cs.location); err != nil {
		return err
	}
	loaded, err := cs.session.Load(ctx)
	if err != nil {
		return err
	}
	if loaded != nil {
		if has, _ := pertable.ParseState(loaded.Properties[stateProperty]); slices.Contains(has.Names, c.Name) {
			return nil
		}
	}
	return fault("rename one of the two, or exclude the table", "the catalog has given the name %s to a view or another table", c.Name)
}

// Save implements pertable.Target. Only with a snapshot does a commit conflict with that of a replaced worker.
func (cs *copies) Save(ctx context.Context, c pertable.Copy, next pertable.State) error {
	loaded, err := cs.loadCopy(ctx, c)
	if err != nil {
		return err
	}
	_, err = cs.commitCopy(ctx, loaded, loaded, table.Change{}, catalog.Update{Branch: table.Main}, next)
	return err
}

// Rename implements pertable.Renamer.
func (cs *copies) Rename(ctx context.Context, c pertable.Copy, to pertable.Name) error {
	name, err := catalogName(to)
	if err != nil {
		return err
	}
	if _, err := cs.loadCopy(ctx, c); err != nil {
		return err
	}
	return cs.session.Rename(ctx, name)
}

// Drop implements pertable.Renamer.
func (cs *copies) Drop(ctx context.Context, c pertable.Copy) error {
	if _, err := cs.loadCopy(ctx, c); err != nil {
		return err
	}
	return cs.session.Drop(ctx)
}

// Close implements pertable.Target.
func (cs *copies) Close() { cs.session.Close() }

func (cs *copies) turnTo(n pertable.Name) (err error) {
	t := *cs.common
	t.name, err = catalogName(n)
	cs.target, cs.session.target = &t, &t
	cs.session.Client = cs.session.For(t.name)
	return err
}

func (cs *copies) loadName(ctx context.Context, n pertable.Name) (*catalog.Table, error) {
	if err := cs.turnTo(n); err != nil {
		return nil, err
	}
	loaded, err := cs.session.Load(ctx)
	if loaded == nil {
		return nil, cmp.Or(err, pertable.ErrChanged)
	}
	return loaded, nil
}

// loadCopy turns to a copy, and returns its table if that has not changed.
func (cs *copies) loadCopy(ctx context.Context, c pertable.Copy) (*catalog.Table, error) {
	loaded, err := cs.loadName(ctx, c.Name)
	if err == nil && !c.State.Matches(loaded.Properties[stateProperty]) {
		err = pertable.ErrChanged
	}
	return loaded, err
}

// commitCopy commits a change of base, which is the loaded table or its staged form, together with a state.
func (cs *copies) commitCopy(ctx context.Context, loaded, base *catalog.Table, change table.Change, u catalog.Update, next pertable.State) (_ *catalog.Table, err error) {
	if u.Snapshot, _, err = base.WriteSnapshot(ctx, cs.session, change); err != nil {
		return nil, cs.session.unlessOutdated(ctx, loaded, err)
	}
	u.Property, u.Value = stateProperty, next.String()
	now, err := cs.session.Update(ctx, loaded, u)
	if errors.As(err, new(*catalog.Refusal)) {
		if now, loadErr := cs.session.Load(ctx); now == nil || changed(loaded, now) {
			return nil, cmp.Or(loadErr, pertable.ErrChanged)
		}
	}
	return now, err
}

// catalogName refuses what would lead out of the table's place in a URL or in the store.
func catalogName(n pertable.Name) (catalog.Name, error) {
	name := catalog.Name{Namespace: strings.Split(n.Schema, "."), Table: n.Table}
	for _, part := range append([]string{n.Table}, name.Namespace...) {
		if strings.Trim(part, ".") == "" || strings.Contains(part, "/") || strings.ContainsFunc(part, unicode.IsControl) {
			return name, fault("rename the table, or exclude it", "%s cannot be the name of an Iceberg table", n)
		}
	}
	return name, nil
}

// copyFields returns the fields of a copy, without IDs.
func copyFields(shape pertable.Shape) table.Fields {
	columns := shape.Schema()
	fields := deriveFields(columns, columns.Entries())
	for i, c := range shape.Columns {
		if c.IsDecimal(table.MaxDigits) {
			fields[i].Type = table.Type{Kind: table.Decimal, Digits: c.Def.Digits, Scale: c.Def.Scale}
		} else if c.Def.Zoneless && c.Def.Type.Kind == columnar.Timestamp {
			fields[i].Type.Kind = table.Timestamp
		}
	}
	return fields
}
