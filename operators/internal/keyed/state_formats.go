package keyed

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	contract "github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/unpack"
	"github.com/millrace/millrace/statestore"
)

// formats lets the state of a Migrator outlive a change of its format or of Config.Expire.
//
// A key's state is converted when a call needs it. With only that, a program would have to keep a migration for as long
// as any key is idle. So a sweep also visits all keys, some at the end of each epoch. It converts their states, and
// puts them in the timer queue if they now expire. Each state partition has a record of the Config.Expire and the
// formats that its entries may have:
//
//	expire     varint; -1 if a sweep is needed, also because the end of input has taken keys off the timer queue
//	formats    each with its length, as uvarint
type formats struct {
	migrator Migrator
	present  uint64            // the hash of the migrator's format
	known    map[uint64]string // the formats that entries may have, by hash

	sweeping bool
	from     []byte // the sweep's next key; a new instance restarts the sweep
	progress contract.Migration
	cursor   statestore.Cursor
}

var formatsKey = []byte("formats")

const finishMigration = "run the previous program until `millrace pipeline status` says that the state is migrated"

// sweepPages limits the pages that a sweep visits in one epoch, in case it changes too little to fill the epoch.
const sweepPages = 64

// loadFormats reads the record of each state partition, and decides whether a sweep is needed. It fails if the Handler
// cannot read a stored format.
func (o *operator) loadFormats() error {
	f := &o.formats
	if f.migrator, _ = o.handler.(Migrator); f.migrator == nil {
		return nil
	}
	f.present = columnar.HashKey([]byte(f.migrator.Format()))
	f.known = map[uint64]string{f.present: f.migrator.Format()}
	for _, p := range o.ctx.State.Partitions() {
		record, err := o.ctx.State.Get(p, 0, formatsKey)
		if err != nil {
			return err
		}
		if record == nil {
			continue
		}
		expire, formats, err := parseFormats(record)
		if err != nil {
			return fmt.Errorf("the formats of state partition %d: %w", p, err)
		}
		f.sweeping = f.sweeping || expire != o.config.Expire
		for _, format := range formats {
			f.known[columnar.HashKey([]byte(format))] = format
		}
	}
	for _, format := range f.known {
		if err := f.migrator.Reads(format); err != nil {
			return fmt.Errorf("%s: %w", finishMigration,
				&statestore.LayoutError{Operator: o.ctx.Name, StoredVersion: 1, StoredLayout: format, Version: 1, Layout: f.migrator.Format()})
		}
	}
	f.sweeping = f.sweeping || len(f.known) > 1
	f.progress.Shown = len(f.known) > 1 || f.migrator.MigratesFrom() != ""
	return o.storeFormats()
}

func parseFormats(record []byte) (expire int64, formats []string, err error) {
	r := unpack.Reader{Src: record}
	expire = r.Varint()
	for len(r.Src) > 0 {
		formats = append(formats, r.Text())
	}
	return expire, formats, r.Err
}

// Migration implements contract.Migrator.
func (o *operator) Migration() contract.Migration {
	m := o.formats.progress
	m.Sweeping = o.formats.sweeping
	m.Done = len(o.formats.known) == 1
	return m
}

func (o *operator) storeFormats() error {
	expire := o.config.Expire
	if o.formats.sweeping || o.ended && expire > 0 {
		expire = -1
	}
	record := binary.AppendVarint(nil, expire)
	for _, format := range slices.Sorted(maps.Values(o.formats.known)) {
		record = append(binary.AppendUvarint(record, uint64(len(format))), format...)
	}
	for _, p := range o.ctx.State.Partitions() {
		was, err := o.ctx.State.Get(p, 0, formatsKey)
		if err == nil && !bytes.Equal(was, record) {
			err = o.ctx.State.Put(p, 0, formatsKey, record)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// stateOf returns an entry's state in the present format.
func (f *formats) stateOf(e entry) ([]byte, error) {
	state, format := e.state(), e.words[formatWord]
	if state == nil || format == f.present {
		return state, nil
	}
	return f.migrator.Migrate(f.known[format], state)
}

// sweep continues the visit of all keys, if one is under way.
func (o *operator) sweep() error {
	f := &o.formats
	if !f.sweeping && o.ended && f.migrator != nil {
		return o.storeFormats()
	}
	if !f.sweeping {
		return nil
	}
	table := o.entries.At(0)
	f.cursor.Open(table, statestore.Span{Partition: statestore.AllPartitions, From: f.from})
	for pages := 1; f.cursor.Next(); pages++ {
		if err := o.sweepPage(table, f.cursor.Page, f.cursor.Slots); err != nil {
			return err
		}
		if !f.cursor.Last() && (pages == sweepPages || o.ctx.State.EpochFull()) {
			f.from = append(f.from[:0], f.cursor.Rest()...)
			return nil
		}
	}
	if err := f.cursor.Err(); err != nil {
		return err
	}
	return o.endSweep()
}

// sweepPage migrates and reschedules the entries of a page that need it. theirs holds the slots of the page.
func (o *operator) sweepPage(table, page *statestore.Table, theirs []statestore.Slot) error {
	o.formats.progress.Visited += int64(len(theirs))
	theirs = slices.DeleteFunc(theirs, func(slot statestore.Slot) bool {
		e := entryAt(page, slot)
		return o.due(e) >= e.listed() && (e.state() == nil || e.words[formatWord] == o.formats.present)
	})
	o.slots = slices.Grow(o.slots[:0], len(theirs))[:len(theirs)]
	if err := table.UpsertFrom(page, theirs, o.slots); err != nil {
		return err
	}
	for _, slot := range o.slots {
		e := entryAt(table, slot)
		if state, failure := o.tryMigrate(e); failure != nil {
			o.countFailedMigration(failure)
		} else if err := e.setState(state, o.formats.present); err != nil {
			return err
		}
		o.schedule(e)
	}
	return nil
}

func (o *operator) tryMigrate(e entry) (state []byte, failure error) {
	defer o.recoverPanic(&failure)
	state, failure = o.formats.stateOf(e)
	return state, cmp.Or(failure, checkSize(state))
}

func (o *operator) countFailedMigration(cause error) {
	if o.formats.progress.Failed == 0 {
		o.ctx.Log().Warn("the migration fails for some keys, whose rows are error rows until it is corrected", "err", cause)
	}
	o.formats.progress.Failed++
}

// endSweep forgets the earlier formats, unless a key still has one.
func (o *operator) endSweep() error {
	f := &o.formats
	f.sweeping = false
	if f.progress.Failed == 0 && len(f.known) > 1 {
		o.ctx.Log().Info("the state is migrated", "state_partitions", o.ctx.State.Partitions())
		f.known = map[uint64]string{f.present: f.known[f.present]}
	}
	return o.storeFormats()
}
