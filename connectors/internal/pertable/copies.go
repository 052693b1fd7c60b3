package pertable

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// copies knows the tables of a target, and which of them is the copy of which source table.
type copies struct {
	Config
	env     connectors.Env
	link    *dbcopy.Link
	target  Target
	renamer Renamer // the target, or nil
	uid     string

	listed map[string]bool // by schema
	byName map[Name]*Copy
	byID   map[string]*Copy // those of this outbox
	wanted map[string]Name  // by ID, for the tables that the source is known to have
}

func openCopies(ctx context.Context, c Config, env connectors.Env, uid connectors.UID) (*copies, error) {
	if err := Confirm(ctx, env); err != nil {
		return nil, err
	}
	target, err := c.Open(ctx, env)
	if err != nil {
		return nil, err
	}
	renamer, _ := target.(Renamer)
	return &copies{Config: c, env: env, link: dbcopy.LinkOf(env), target: target, renamer: renamer, uid: uid.String(),
		listed: map[string]bool{}, byName: map[Name]*Copy{}, byID: map[string]*Copy{}, wanted: map[string]Name{}}, nil
}

// Confirm fails if another worker has taken over. What was read before it is therefore not a successor's work.
func Confirm(ctx context.Context, env connectors.Env) error {
	if owner, ok := connectors.Service[connectors.Ownership](env); ok {
		return owner.Confirm(ctx)
	}
	return nil
}

// Hash returns a part of a name that stands for some values.
func Hash(values ...any) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendln(nil, values...)))
}

func (cs *copies) owner() string { return cs.env.Pipeline + "/" + dbcopy.Owner(cs.env) }

func (cs *copies) owns(c *Copy) bool {
	return c.State.Owner == cs.owner() && slices.Contains(c.State.Names, c.Name)
}

func (cs *copies) inUse(c *Copy) bool { return c != nil && cs.owns(c) && c.State.UID == cs.uid }

func (cs *copies) keepsDropped() bool { return !cs.ApplyDrops && cs.renamer != nil }

// expect notes the names that tables have after a delivery, and lists their schemas.
func (cs *copies) expect(ctx context.Context, parts []*part) error {
	for _, p := range parts {
		name := cs.nameOf(p.latest)
		if err := cs.list(ctx, name.Schema); err != nil {
			return err
		}
		if c := cs.byName[name]; c != nil && c.Err != nil { // it cannot be marked as stale
			return fmt.Errorf("%s: %w", name, c.Err)
		}
		cs.wanted[p.latest.ID] = name
		if p.dropped {
			delete(cs.wanted, p.latest.ID)
		}
	}
	return nil
}

func (cs *copies) list(ctx context.Context, schema string) error {
	if cs.listed[schema] {
		return nil
	}
	found, err := cs.target.List(ctx, schema)
	if err != nil {
		return err
	}
	cs.listed[schema] = true
	for _, c := range found {
		cs.add(&c)
	}
	return Confirm(ctx, cs.env)
}

// add notes a table. Of two copies of one source table, the older was left behind in a schema that was not listed.
func (cs *copies) add(c *Copy) {
	cs.byName[c.Name] = c
	if !cs.inUse(c) {
		return
	}
	if other := cs.byID[c.State.Source.ID]; other == nil || other.State.To <= c.State.To {
		cs.byID[c.State.Source.ID] = c
	}
}

// place gives a table's copy, if it has one, the name that it should have.
func (cs *copies) place(ctx context.Context, t *dbcopy.Table) error {
	name, exists := cs.wanted[t.ID]
	c, other := cs.byID[t.ID], cs.byName[name]
	if !exists || c == other {
		return nil
	}
	if cs.inUse(other) {
		if err := cs.giveWay(ctx, other, t); err != nil {
			return err
		}
	}
	if c == nil {
		return nil
	}
	if other = cs.byName[name]; other != nil && cs.renamer != nil {
		if err := cs.checkFree(name); err != nil {
			return err
		}
		if err := cs.retire(ctx, other); err != nil {
			return err
		}
	}
	return cs.move(ctx, c, name)
}

// giveWay frees a copy's name for another table, unless its own table still needs it.
func (cs *copies) giveWay(ctx context.Context, c *Copy, to *dbcopy.Table) error {
	own := c.State.Source
	switch next, known := cs.wanted[own.ID]; {
	case known && next != c.Name:
		return cs.move(ctx, c, Name{c.Name.Schema, "millrace_renaming_" + Hash(cs.uid, own.ID)})
	case known, own.Schema != to.Schema, own.Name != to.Name:
		return nil
	case c.State.Stale: // as when the target has refused its drop
		return cs.drop(ctx, own.ID)
	}
	// The log was restored from a backup that is older than the table, so the source has given it another ID.
	return cs.release(ctx, c)
}

// checkFree returns why a table's copy cannot have a name.
func (cs *copies) checkFree(name Name) error {
	if cs.CheckName != nil {
		if err := cs.CheckName(name); err != nil {
			return err
		}
	}
	c := cs.byName[name]
	switch {
	case c == nil:
	case cs.inUse(c) && (!cs.link.TakesOver || cs.wanted[c.State.Source.ID] == name):
		return &connectors.SetupError{Problem: fmt.Sprintf("%s is already the copy of %s", name, dbcopy.Display(c.State.Source.Schema, c.State.Source.Name)),
			Fix: "put {schema} into the names of the copies, or exclude one of the tables"}
	case !cs.owns(c) && !cs.link.TakesOver && (!c.Empty || c.State.Owner != ""):
		return Foreign(cs.env, name)
	}
	return nil
}

// obtain returns a table's copy. If there is none, it creates one or takes over the table of that name.
func (cs *copies) obtain(ctx context.Context, t *dbcopy.Table) (c *Copy, err error) {
	if c = cs.byID[t.ID]; c != nil {
		return c, nil
	}
	name := cs.nameOf(t)
	if err := cs.checkFree(name); err != nil {
		return nil, err
	}
	state := State{Version: stateVersion, Owner: cs.owner(), Names: []Name{name}, UID: cs.uid, Source: t, Stale: true,
		Shape: Shape{}.follow(t, false), Before: &Shape{}}
	if c = cs.byName[name]; c == nil {
		c = &Copy{Name: name, State: state}
		err = cs.target.Create(ctx, *c)
	} else {
		excluded := func(column string) bool {
			return cs.link.Origin != nil && !cs.link.Origin.Copies(t.Schema, t.Name, column)
		}
		state.Shape, state.Before = c.State.shown().matchByName(t, excluded), nil
		state.Own = c.State.Own
		cs.forget(c)
		err = cs.save(ctx, c, state)
	}
	if err != nil {
		return nil, err
	}
	cs.add(c)
	return c, nil
}

func (cs *copies) markStale(ctx context.Context, id string) error {
	c := cs.byID[id]
	if c == nil || c.State.Stale {
		return nil
	}
	next := c.State
	next.Stale = true
	return cs.save(ctx, c, next)
}

// drop deals with the copy of a table that the source has dropped.
func (cs *copies) drop(ctx context.Context, id string) error {
	c := cs.byID[id]
	if c == nil {
		return nil
	}
	if !cs.ApplyDrops {
		return cs.retire(ctx, c)
	}
	if err := cs.renamer.Drop(ctx, *c); err != nil {
		return err
	}
	cs.forget(c)
	delete(cs.byName, c.Name)
	return nil
}

// retire keeps a table as NAME__dropped. Its State does not have that name, so it is no longer a copy.
func (cs *copies) retire(ctx context.Context, c *Copy) error {
	if cs.renamer == nil {
		return cs.release(ctx, c)
	}
	return cs.rename(ctx, c, cs.droppedName(c.Name))
}

func (cs *copies) droppedName(n Name) Name {
	taken := func(table string) bool { return cs.byName[Name{n.Schema, table}] != nil }
	return Name{n.Schema, copysink.Dropped(n.Table, maxNameBytes, taken)}
}

// move renames a table that stays a copy.
func (cs *copies) move(ctx context.Context, c *Copy, to Name) error {
	if cs.renamer == nil {
		return cs.release(ctx, c)
	}
	next := c.State
	next.Names = []Name{c.Name, to}
	if err := cs.save(ctx, c, next); err != nil {
		return err
	}
	return cs.rename(ctx, c, to)
}

func (cs *copies) rename(ctx context.Context, c *Copy, to Name) error {
	if err := cs.renamer.Rename(ctx, *c, to); err != nil {
		return err
	}
	cs.forget(c)
	delete(cs.byName, c.Name)
	c.Name = to
	cs.add(c)
	return nil
}

// release leaves a copy to the next table of its name.
func (cs *copies) release(ctx context.Context, c *Copy) error {
	next := c.State
	next.UID = ""
	if err := cs.save(ctx, c, next); err != nil {
		return err
	}
	cs.forget(c)
	return nil
}

func (cs *copies) save(ctx context.Context, c *Copy, next State) error {
	err := cs.target.Save(ctx, *c, next)
	if err == nil {
		c.State = next
	}
	return err
}

func (cs *copies) forget(c *Copy) {
	if t := c.State.Source; t != nil && cs.byID[t.ID] == c {
		delete(cs.byID, t.ID)
	}
}
