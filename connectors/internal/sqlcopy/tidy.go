package sqlcopy

import (
	"context"
	"strings"
)

// tidy runs the DDL that follows the rows. After a crash, the next audit makes up for it.
func (a *attempt) tidy(ctx context.Context) error {
	if err := a.each(ctx, a.addKey, a.retire, a.place, a.release); err != nil {
		return err
	}
	if err := a.dropStaging(ctx); err != nil {
		return err
	}
	clear(a.catalog)
	for _, j := range a.jobs {
		if err := a.remember(ctx, j); err != nil {
			return err
		}
	}
	return nil
}

// addKey gives a copy its new key, which its old rows may not have satisfied.
func (a *attempt) addKey(ctx context.Context, j *job) error {
	if j.Copy == nil || j.Copy.PendingKey == nil || j.Copy.Snapshot == noSnapshot {
		return nil
	}
	next := j.Copy.clone()
	for _, name := range next.PendingKey {
		if c := next.named(name); c != nil {
			c.Key = true
		}
	}
	next.PendingKey = nil
	return a.alter(ctx, j, j.Copy, Alteration{AddKey: j.Copy.PendingKey}, next)
}

// release leaves what is kept of a dropped table to the user. It also reads the schemas that may have a staging
// table to drop.
func (a *attempt) release(ctx context.Context, j *job) (err error) {
	if j.Dropped {
		j.halt()
		j.Copy = nil
	}
	if _, compared := a.differences[j.Source.ID]; compared || j.ended || j.Dropped || j.suspended != nil {
		_, err = a.lookup(ctx, a.nameOf(j.Source))
	}
	return err
}

// dropStaging drops the sink's staging tables that no record has, in the schemas that were read.
func (a *attempt) dropStaging(ctx context.Context) error {
	if len(a.catalog) == 0 {
		return nil
	}
	used := map[Name]bool{}
	for _, r := range a.records {
		for _, t := range r.tables() {
			if *t != nil {
				used[(*t).Name] = true
			}
		}
	}
	for schema, tables := range a.catalog {
		for table := range tables {
			if name := (Name{schema, table}); strings.HasPrefix(table, a.id) && !used[name] {
				if err := a.drop(ctx, name); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// remember notes what later audits compare the catalog with.
func (a *attempt) remember(ctx context.Context, j *job) (err error) {
	if j.Copy != nil && j.Copy.Identity == "" {
		found, err := a.lookup(ctx, j.Copy.Name)
		if found == nil {
			return err
		}
		j.Copy.Identity = found.Identity
	}
	if why := a.refusals[j.Source.ID]; why != nil && why.target == "" {
		why.target, err = a.describeTarget(ctx, j.record)
	}
	return err
}
