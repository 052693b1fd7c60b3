package aggregate

import (
	"bytes"
	"cmp"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// maxOverSteps bounds the steps of one partition, each of which computes it again.
const maxOverSteps = 8

// overStep is the progress of one call of FlushEpoch.
type overStep struct {
	rows, bytes int // the output so far for rows that the input has not changed
	full        bool
	unfinished  bool
}

// FlushEpoch implements operators.EpochFlusher.
func (o *over) FlushEpoch(out operators.Output) error {
	defer o.traces.Drop(table.ThisEpoch)
	pending := o.pending.Lookup(0)
	if pending == nil {
		return nil
	}
	if err := pending.FetchAll(); err != nil { // the table has no more keys than an epoch has had rows
		return err
	}
	o.step = overStep{}
	o.nearby.forgetWhile(o.view.Pressed)
	o.slots = pending.Slots(o.slots[:0])
	for _, s := range o.slots {
		if o.step.full && pending.Words()[s] == 0 {
			o.step.unfinished = true
			continue
		}
		o.key = pending.Key(o.key[:0], s)
		err := o.loadPartition(pending.Partition(s), o.key)
		if err == nil && o.loaded.full() {
			err = o.withResults(o.emitChanges, out)
		}
		if err != nil {
			return err
		}
	}
	if err := o.withResults(o.emitChanges, out); err != nil {
		return err
	}
	if err := o.out.Flush(out); err != nil || !o.step.unfinished {
		return err
	}
	return operators.ErrUnfinished
}

// emitChanges emits and stores the changes of the partitions in memory.
func (o *over) emitChanges(out operators.Output) error {
	pending := o.pending.At(0)
	for i, p := range o.loaded.partitions {
		o.out.Trace = o.traces.Get(table.ThisEpoch, p.statePartition, p.key)
		finished, err := o.emitPartition(p, out)
		if err != nil {
			return err
		}
		s, err := o.keys.UpsertOne(pending, p.statePartition, p.key)
		if err != nil {
			return err
		}
		if !finished {
			pending.Words()[s], o.step.unfinished = 0, true
			o.nearby.forget(p.key)
		} else if err := cmp.Or(pending.Remove(s), o.nearby.remember(&o.loaded, o.results.sortedRows, i)); err != nil {
			return err
		}
	}
	return o.writes.flush(o.rows.At(0))
}

// emitPartition emits the changed results of a partition. It returns false if it leaves some to the next step.
func (o *over) emitPartition(p overPartition, out operators.Output) (finished bool, err error) {
	entries := o.loaded.entries
	finished = true
	for from, to := p.from, 0; from < p.to; from = to {
		to = from + 1
		if entries[from].onlyRead {
			continue
		}
		for !o.numbered && to < p.to && !entries[to].onlyRead && bytes.Equal(entries[to].identity(), entries[from].identity()) {
			to++
		}
		switch e := &entries[from]; {
		case to-from > 1 || !e.present || e.status == notEmitted: // the input has changed this key
		case o.isCurrent(from):
			continue
		case o.step.full:
			finished = false
			continue
		default:
			o.step.rows++
			o.step.bytes += 2 * len(e.data)
			o.step.full = o.step.rows >= len(entries)/maxOverSteps && o.view.OutputFull(o.step.bytes)
		}
		if err := o.replace(p.statePartition, from, to, out); err != nil {
			return false, err
		}
	}
	return finished, nil
}

// isCurrent reports whether the stored results of a present entry equal its new results, or both have failed.
func (o *over) isCurrent(entry int) bool {
	e := &o.loaded.entries[entry]
	var cause error
	if o.result, cause = o.results.appendOf(o.result[:0], entry); cause != nil {
		return e.status == hasFailed
	}
	return e.status == wasEmitted && bytes.Equal(o.result, e.results())
}

// replace retracts what was emitted for the entries of one key, and emits what is present.
func (o *over) replace(statePartition int32, from, to int, out operators.Output) error {
	entries := o.loaded.entries
	err := o.out.Reserve(2, out)
	for i := from; i < to && err == nil; i++ {
		if e := &entries[i]; e.status == wasEmitted {
			err = o.emit(e, e.results(), true)
		}
	}
	for i := from; i < to && err == nil; i++ {
		entries[i].status, o.result = notEmitted, o.result[:0]
		if entries[i].present {
			err = o.emitPresent(i, out)
		}
		o.writes.add(statePartition, &entries[i], o.result)
	}
	if err != nil || len(o.writes.entries) < verb.ResultBatch && len(o.writes.results) < verb.ResultBytes {
		return err
	}
	return o.writes.flush(o.rows.At(0))
}

// emitPresent emits an entry with its new results, or reports their failure. It sets the entry's status, and o.result.
func (o *over) emitPresent(entry int, out operators.Output) error {
	e := &o.loaded.entries[entry]
	var cause error
	if o.result, cause = o.results.appendOf(o.result[:0], entry); cause != nil {
		e.status = hasFailed
		return o.reportFailed(e, o.result, cause, out)
	}
	e.status = wasEmitted
	return o.emit(e, o.result, false)
}

func (o *over) emit(e *overEntry, results []byte, retract bool) error {
	o.out.Begin(retract)
	o.out.Bytes += len(e.key()) + len(results)
	return o.decode(e.values(), results, e.id, o.out.Cols)
}

// overWrites collects changed entries, since state on disk is read much faster for many keys at once.
type overWrites struct {
	keys    statekey.Builder
	entries []*overEntry
	results []byte
	ends    []int // of each entry's results
}

func (w *overWrites) add(statePartition int32, e *overEntry, results []byte) {
	if len(w.entries) == 0 {
		w.keys.Reset()
		w.results, w.ends = w.results[:0], append(w.ends[:0], 0)
	}
	w.keys.Add(statePartition, e.key(), nil)
	w.results = append(w.results, results...)
	w.entries, w.ends = append(w.entries, e), append(w.ends, len(w.results))
}

// flush stores the present entries, and removes the others.
func (w *overWrites) flush(rows *statestore.Table) error {
	if len(w.entries) == 0 {
		return nil
	}
	slots, err := w.keys.Upsert(rows)
	for i := 0; i < len(slots) && err == nil; i++ {
		e, s := w.entries[i], slots[i]
		if !e.present {
			err = rows.Remove(s)
			continue
		}
		rows.Words()[s+overStatus], rows.Words()[s+overID] = uint64(e.status), e.id
		err = rows.SetBlob(s, 0, w.results[w.ends[i]:w.ends[i+1]])
	}
	clear(w.entries)
	w.entries = w.entries[:0]
	return err
}
