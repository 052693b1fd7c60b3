package iceberg

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/operators/columnar"
)

// mirrorLimits is a variable for tests.
var mirrorLimits = struct {
	smallFileBytes int64 // below it, a file is merged with the next rows
	fileBytes      int64 // one changed row costs the rewriting of a file
	keyBytes       int   // the memory for the changed keys of one round
}{32 << 20, 64 << 20, 128 << 20}

// mirror replaces the files that hold changed keys, and the small ones.
//
// A delivery can be one transaction of any size. So it is applied in rounds, each to the files that the last has left.
func (d *draft) mirror(ctx context.Context) error {
	d.dropFiles(0)
	d.change.Removed = nil
	var old []table.DataFile
	err := d.session.eachFile(ctx, d.table, func(f table.DataFile) { old = append(old, f) })
	if d.clears {
		d.change.Removed, old = old, nil
	}
	for from := d.from; from < d.delivery.To && err == nil; {
		var changes *changeSet
		changes, err = d.collect(ctx, from)
		if from == d.from { // before any file has new rows
			changes.removed = d.removed
		}
		if err == nil && (len(changes.last) > 0 || changes.removed != nil) {
			old, err = d.apply(ctx, changes, old)
		}
		from = changes.to
	}
	return err
}

// mirrorUnlessRejected begins again after errHeldBack, if later changes replace all rejected rows.
func (d *draft) mirrorUnlessRejected(ctx context.Context) error {
	if err := d.findRejected(ctx); err != nil || !d.replaced {
		return cmp.Or(err, errHeldBack)
	}
	return d.mirror(ctx)
}

// collect reads the changes from an offset on, as far as their keys fit in memory.
func (d *draft) collect(ctx context.Context, from int64) (*changeSet, error) {
	changes := &changeSet{from: from, to: d.delivery.To, key: d.target.key, last: map[string]connectors.RowID{}}
	err := d.each(ctx, from, changes.to, func(b *columnar.Batch, offset int64) error {
		changes.add(b, offset)
		if changes.bytes < mirrorLimits.keyBytes {
			return nil
		}
		changes.to = offset + 1
		return errEnough
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return changes, err
}

// apply makes one round. It takes and returns the files of the table that are untouched so far.
func (d *draft) apply(ctx context.Context, changes *changeSet, old []table.DataFile) ([]table.DataFile, error) {
	old, removed, err := d.divide(ctx, changes, old)
	if err != nil {
		return nil, err
	}
	added, superseded, err := d.divide(ctx, changes, d.change.Added)
	if err != nil {
		return nil, err
	}
	dropped, err := d.readDropped(ctx, changes)
	if err != nil {
		return nil, err
	}
	d.change = table.Change{Added: added, Removed: append(d.change.Removed, removed...)}
	for _, f := range superseded {
		defer d.discard(f.Path())
	}
	whole := scan{fields: d.binding.fields, columns: d.binding.stored}
	return old, d.writeFiles(ctx, table.Partition{}, mirrorLimits.fileBytes, func(take func(*columnar.Batch) error) error {
		for _, f := range slices.Concat(removed, superseded) {
			if err := d.session.readFile(ctx, f, whole, func(b *columnar.Batch) error { return take(changes.unchanged(b, changes.key)) }); err != nil {
				return err
			}
			d.env.Rewrote(f.Bytes())
		}
		return d.each(ctx, changes.from, changes.to, func(b *columnar.Batch, offset int64) error { return take(dropped.fill(changes.latest(b, offset))) })
	})
}

// divide tells the files that must be rewritten from the others: by their sizes, their bounds, and then their keys.
func (d *draft) divide(ctx context.Context, changes *changeSet, files []table.DataFile) (kept, rewritten []table.DataFile, _ error) {
	keys := scan{fields: d.binding.fields, columns: d.target.keyColumns(d.binding.stored)}
	for _, f := range files {
		affected := f.Bytes() < mirrorLimits.smallFileBytes
		if !affected && (changes.removed != nil || changes.overlaps(f, &d.binding.columns[changes.key[0]])) {
			err := d.session.readFile(ctx, f, keys, func(b *columnar.Batch) error {
				if affected = changes.unchanged(b, nil).Len() < b.Len(); affected {
					return errEnough
				}
				return nil
			})
			if err != nil && !affected {
				return nil, nil, err
			}
		}
		if affected {
			rewritten = append(rewritten, f)
		} else {
			kept = append(kept, f)
		}
	}
	return kept, rewritten, nil
}
