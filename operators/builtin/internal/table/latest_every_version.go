package table

import (
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// A Latest usually emits each epoch's net changes. After EmitVersions it emits every version of a key with its event
// time, which a temporal join in a downstream pipeline needs.

// EmitVersions implements operator.VersionEmitter.
func (l *Latest) EmitVersions(out operators.Output) { l.everyVersion, l.deletesTo = true, out }

// SkippedVersions implements operator.VersionEmitter.
func (l *Latest) SkippedVersions() int64 { return l.versions.skipping }

// versionCount counts the epochs whose net changes leave out a version of some key.
type versionCount struct {
	inEpoch  int   // the epoch's rows whose time differs from the time that their key had
	skipping int64 // the number of epochs that have left out a version
}

// add counts the row next if it is a new version. Call it before the row is offered; stored is the state of its key.
func (c *versionCount) add(stored []uint64, next *latestRow) {
	if stored[latestKind] == 0 || stored[latestTime] != next.words[latestTime] {
		c.inEpoch++
	}
}

// endEpoch counts the epoch in c.skipping if it had more versions than it emits. It emits one version for each key
// whose time has changed.
func (c *versionCount) endEpoch(was, is *statestore.Table, changed []statestore.Changed) {
	left := c.inEpoch
	c.inEpoch = 0
	if left > len(changed) {
		c.skipping++
		return
	}
	for i := 0; left > 0 && i < len(changed); i++ {
		key := changed[i]
		if key.IsLive && (!key.WasLive || was.Words()[key.Was+latestTime] != is.Words()[key.Is+latestTime]) {
			left--
		}
	}
	if left > 0 {
		c.skipping++
	}
}

// emitVersion emits row i of b before it is offered to its key in slot s. A row that loses against a later stored row
// was still valid for a time, so it is emitted too, and the stored row is then emitted again.
func (l *Latest) emitVersion(b *columnar.Batch, i int32, s statestore.Slot, next *latestRow, out operators.Output) error {
	stored := latestRow{words: [latestWords]uint64(l.rows.Words()[s:]), values: l.rows.Blob(s, latestValues)}
	wins := l.wins(s, next)
	if !wins && next.words[latestTime] >= stored.words[latestTime] {
		return nil
	}
	if err := l.out.Reserve(4, out); err != nil {
		return err
	}
	l.key, l.out.Trace = append(l.key[:0], b.Keys.Key(i)...), nil
	if b.Traces != nil {
		l.out.Trace = b.Traces.At(i)
	}
	row := latestRow{words: next.words, values: l.values.Key(i)} // a delete has values too
	if err := l.emitChange(&stored, &row); err != nil || wins {
		return err
	}
	return l.emitChange(&row, &stored)
}

// emitChange emits the changes that replace the row from by the row to, under l.key and at the event time of to.
func (l *Latest) emitChange(from, to *latestRow) error {
	at := columnar.FromOrderedInt64(to.words[latestTime])
	had, has := from.words[latestKind] == holdsRow, to.words[latestKind] == holdsRow
	switch {
	case had && has:
		if err := l.emitAt(at, from.values, true); err != nil {
			return err
		}
		return l.emitAt(at, to.values, false)
	case has:
		return l.emitAt(at, to.values, false)
	case had:
		return l.emitAt(at, from.values, true)
	case len(to.values) > 0: // an older row can still arrive, whose validity this delete ends
		return l.emitAt(at, to.values, true)
	}
	return nil
}

func (l *Latest) emitAt(at int64, values []byte, retract bool) error {
	l.out.times = append(l.out.times, at)
	return l.emitValues(values, retract)
}

// emitExpired retracts the rows of some keys, at the times at which they expired.
func (l *Latest) emitExpired(keys *statekey.Builder) error {
	all, rows, slots := keys.Args()
	if err := l.Keys().Fetch(all, rows, slots); err != nil {
		return err
	}
	return l.emitDeletes(slots, func(rowTime int64) int64 { return rowTime + l.expires.after })
}

// emitDeletes retracts the rows in some slots. timeOf returns the time of a retraction, given that of its row.
func (l *Latest) emitDeletes(slots []statestore.Slot, timeOf func(rowTime int64) int64) error {
	t := l.Keys()
	l.out.Trace = nil
	for _, s := range slots {
		if s == 0 || t.Words()[s+latestKind] != holdsRow {
			continue
		}
		if err := l.out.Reserve(1, l.deletesTo); err != nil {
			return err
		}
		l.key = t.Key(l.key[:0], s)
		at := timeOf(columnar.FromOrderedInt64(t.Words()[s+latestTime]))
		if err := l.emitAt(at, t.Blob(s, latestValues), true); err != nil {
			return err
		}
	}
	return l.out.Flush(l.deletesTo)
}
