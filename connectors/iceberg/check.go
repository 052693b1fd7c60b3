package iceberg

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/internal/storage/objectstore"
)

// check implements connectors.SinkPlan.Check.
func (t *target) check(ctx context.Context, env connectors.Env) error {
	return t.visit(ctx, env, func(s *session, loaded *catalog.Table) (err error) {
		switch {
		case loaded != nil:
			_, err = t.inspect(loaded, t.knownFields(loaded, env))
			t.warnOfSpec(env, loaded)
			t.warnOfS3Tables(env, loaded)
			return errors.Join(err, s.unlessOutdated(ctx, loaded, t.checkFiles(ctx, s, loaded)))
		case !t.create:
			return t.absent()
		case !t.vended: // only the table will tell its bucket, but there must be keys
			_, err = s.access.Signer()
		}
		if err == nil {
			warn(env, "%s does not exist yet, so access to its store is unchecked until the run creates it", t.name)
		}
		return err
	})
}

func (t *target) absent() error {
	return fault("set create: true, or: "+t.createSQL(), "%s does not exist", t.name)
}

// inspect binds the columns to the table's current schema, and checks its partitioning.
func (t *target) inspect(loaded *catalog.Table, known fieldIDs) (*binding, error) {
	schema := loaded.Schema(loaded.SchemaID)
	b, err := t.bind(schema, known)
	faults := []error{err}
	for _, f := range loaded.Spec(loaded.SpecID).Fields {
		drop := t.alter("DROP PARTITION FIELD %s", f.SQL(schema))
		if _, ok := f.Type(schema); !ok {
			faults = append(faults, fault(drop, "%s is partitioned by %s, which the sink cannot write", t.name, f.SQL(schema)))
		} else if t.mode == mirrorMode && f.Transform != table.Void {
			faults = append(faults, fault(drop, "%s is partitioned by %s, and a mirror cannot be partitioned", t.name, f.SQL(schema)))
		}
	}
	return b, errors.Join(faults...)
}

func (t *target) warnOfSpec(env connectors.Env, loaded *catalog.Table) {
	if has := loaded.Spec(loaded.SpecID).SQL(loaded.Schema(loaded.SchemaID)); len(t.spec.Fields) > 0 && has != t.spec.SQL(&t.schema) {
		if has == "()" {
			has = "nothing"
		}
		warn(env, "%s exists and is partitioned by %s, so partition_by has no effect; remove it, or alter the table's partition fields", t.name, has)
	}
}

// warnOfS3Tables names what makes that service's snapshot management fail.
func (t *target) warnOfS3Tables(env connectors.Env, loaded *catalog.Table) {
	if !t.catalog.IsS3Tables() {
		return
	}
	for _, name := range []string{table.MaxAgeProperty, table.MinSnapshotsProperty} {
		if loaded.Properties[name] != "" {
			warn(env, "S3 Tables expires no snapshots of %s while it has the property %s; run: %s", t.name, name, t.alter("UNSET TBLPROPERTIES ('%s')", name))
		}
	}
	if len(loaded.Refs) > 1 {
		warn(env, "S3 Tables expires no snapshots of %s while it has tags or other branches; drop them", t.name)
	}
}

// checkFiles tests the store by reading.
func (t *target) checkFiles(ctx context.Context, s *session, loaded *catalog.Table) error {
	// Without the right to list, S3 denies the read of a file that does not exist.
	if _, err := s.Get(ctx, loaded.NewDataPath(), 0); !errors.As(err, new(missingFile)) && !errors.Is(err, objectstore.ErrDenied) {
		return err
	}
	_, err := t.manifests(ctx, s, loaded)
	return err
}

// manifests returns those of the table's data files.
func (t *target) manifests(ctx context.Context, s *session, loaded *catalog.Table) (data []table.Manifest, _ error) {
	all, err := loaded.Current().Manifests(ctx, s)
	all = slices.DeleteFunc(all, table.Manifest.IsEmpty)
	for _, m := range all {
		switch {
		case t.mode == mirrorMode && m.HasDeletes() && slices.ContainsFunc(all, m.Affects):
			return nil, t.mustCompact("delete files, which a mirror cannot apply")
		case m.HasDeletes():
		case t.mode == mirrorMode && m.SpecID() != loaded.SpecID:
			return nil, t.mustCompact("files of an earlier partitioning, which a mirror cannot rewrite")
		default:
			data = append(data, m)
		}
	}
	return data, err
}

func (t *target) mustCompact(what string) error {
	return fault(fmt.Sprintf("write its rows again as plain Parquet: INSERT OVERWRITE %s SELECT * FROM %[1]s;", t.name.SQL()), "%s has %s", t.name, what)
}
