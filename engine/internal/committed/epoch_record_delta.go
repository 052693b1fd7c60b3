package committed

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/engine/internal/monitor"
)

// Most of a Record changes only at a deployment. So most epochs write a delta instead: the entries that differ from the
// last full record. Compaction keeps the last full record and the last delta, which together give the last epoch.
//
//  1. A delta is written only if applying it gives exactly the epoch's record.
//  2. A full record deletes the delta, in the same transaction.

// DeltaKey is the key of a delta. Its spelling is part of the format: programs of other releases read it too, when they
// show a pipeline or follow its rewinds.
const DeltaKey = "mark//delta, needs a newer release"

// MaxDeltas is the most deltas that follow one full record, so that a reader finds the full record near the topic's end.
const MaxDeltas = 256

// delta holds the fields of a Record that change from epoch to epoch. Its maps have only the entries that differ from the
// full record of epoch Base.
type delta struct {
	Base       uint64                `json:"base"`
	Epoch      uint64                `json:"epoch"`
	AtMs       int64                 `json:"at_ms,omitempty"`
	Terms      History               `json:"terms,omitempty"`
	Offsets    map[string]int64      `json:"offsets,omitempty"`
	Watermarks map[string]int64      `json:"watermarks,omitempty"`
	Highest    map[string]indexEntry `json:"highest,omitempty"`
	Emitted    map[string]int64      `json:"written,omitempty"`
	Outboxes   map[string]Outbox     `json:"outboxes,omitempty"`
	Changelog  Extent                `json:"changelog,omitzero"`
	Records    int                   `json:"records,omitempty"`
	Totals     monitor.Totals        `json:"totals,omitempty"`
}

func deltaOf(base, r *Record) *delta {
	return &delta{
		Base:       base.Epoch,
		Epoch:      r.Epoch,
		AtMs:       r.AtMs,
		Terms:      changedEntries(base.Terms, r.Terms),
		Offsets:    changedEntries(base.Offsets, r.Offsets),
		Watermarks: changedEntries(base.Watermarks, r.Watermarks),
		Highest:    changedEntries(base.Highest, r.Highest),
		Emitted:    changedEntries(base.Emitted, r.Emitted),
		Outboxes:   changedEntries(base.Outboxes, r.Outboxes),
		Changelog:  r.Changelog,
		Records:    r.Records,
		Totals:     changedEntries(base.Totals, r.Totals),
	}
}

func changedEntries[V any](was, now map[string]V) map[string]V {
	changed := map[string]V{}
	for key, v := range now {
		if old, had := was[key]; !had || !reflect.DeepEqual(old, v) {
			changed[key] = v
		}
	}
	return changed
}

// movingEntries counts the entries in the record's maps that a delta can change.
func (r *Record) movingEntries() int {
	return len(r.Terms) + len(r.Offsets) + len(r.Watermarks) + len(r.Highest) + len(r.Emitted) + len(r.Outboxes) + len(r.Totals)
}

// encodeFixed returns the JSON of the fields that no delta has.
func encodeFixed(r Record) []byte {
	r.Epoch, r.Terms = 0, nil
	r.AtMs = 0
	r.Offsets, r.Watermarks = nil, nil
	r.Highest, r.Emitted = nil, nil
	r.Outboxes, r.Totals = nil, nil
	r.Changelog, r.Records = Extent{}, 0
	return encodeSide(r)
}

// appliedTo returns the record of the delta's epoch. It leaves the maps of base unchanged.
func (d *delta) appliedTo(base Record) Record {
	r := base
	r.Epoch, r.AtMs = d.Epoch, d.AtMs
	r.Terms = merged(base.Terms, d.Terms)
	r.Offsets = merged(base.Offsets, d.Offsets)
	r.Watermarks = merged(base.Watermarks, d.Watermarks)
	r.Highest = merged(base.Highest, d.Highest)
	r.Emitted = merged(base.Emitted, d.Emitted)
	r.Outboxes = merged(base.Outboxes, d.Outboxes)
	r.Changelog = d.Changelog
	r.Records = d.Records
	if len(d.Totals) > 0 {
		r.Totals = merged(base.Totals, d.Totals)
	}
	return r
}

// ApplyDelta brings a full record up to the last value of DeltaKey. It ignores nil, and the delta of another record.
func (r *Record) ApplyDelta(value []byte) error {
	if value == nil {
		return nil
	}
	var d delta
	if err := json.Unmarshal(value, &d); err != nil {
		return fmt.Errorf("the delta after epoch %d in the splits topic: %w", r.Epoch, err)
	}
	if d.Base == r.Epoch {
		*r = d.appliedTo(*r)
	}
	return nil
}

// deltas is what has been written since the last full record.
type deltas struct {
	base  *Record // the last full record; nil if the next record must be full too
	fixed []byte  // encodeFixed of base
	count int
	bytes int // size of the full record and all its deltas
}

// deltaLog decides whether an epoch is recorded in full or as a delta.
type deltaLog struct {
	written deltas // an Outcome copies it, and its commit replaces it
	allowed bool
}

func (d *deltaLog) load(log *Recorded) {
	d.written, d.allowed = deltas{}, false
	if log.hasDelta {
		d.written.count = 1
	}
}

// AllowDeltas sets whether the next epochs may write deltas, which need transactions.
func (c *Epoch) AllowDeltas(allowed bool) { c.deltas.allowed = allowed }

// writeRecord writes an epoch's record to the splits topic, in full or as a delta.
func (o *Outcome) writeRecord(r *Record) error {
	if r.Epoch == 1 {
		if err := o.appendRecord(FormatKey, []byte("{}")); err != nil {
			return err
		}
	}
	mayUseDeltas := o.last.deltas.allowed && o.layout == nil
	if mayUseDeltas {
		if value := o.deltas.encode(r); value != nil {
			o.deltas.count++
			o.deltas.bytes += len(value)
			return o.appendRecord(DeltaKey, value)
		}
	}
	if o.deltas.count > 0 {
		if err := o.appendRecord(DeltaKey, nil); err != nil {
			return err
		}
	}
	full, err := json.Marshal(r)
	if err != nil {
		return err
	}
	o.deltas = deltas{bytes: len(full)}
	if mayUseDeltas {
		o.deltas.fixed = encodeFixed(*r)
		if err := json.Unmarshal(full, &o.deltas.base); err != nil { // a copy, since r shares its maps
			return err
		}
	}
	return o.appendRecord(EpochKey, full)
}

func (o *Outcome) appendRecord(key string, value []byte) error {
	return o.w.Append(o.last.plan.SplitsTopic(), 0, time.Now().UnixMilli(), []byte(key), value)
}

// encode returns the delta for r, or nil if a full record is due. Deltas grow as more partitions move. Once a delta is
// larger than the mean size of the records since the last full record, starting over writes fewer bytes.
func (all *deltas) encode(r *Record) []byte {
	if all.base == nil || all.count >= MaxDeltas || !bytes.Equal(encodeFixed(*r), all.fixed) {
		return nil
	}
	d := deltaOf(all.base, r)
	if applied := d.appliedTo(*all.base); applied.movingEntries() != r.movingEntries() { // a delta cannot delete an entry
		return nil
	}
	value := encodeSide(d)
	if len(value)*(all.count+1) > all.bytes {
		return nil
	}
	return value
}
