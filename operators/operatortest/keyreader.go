package operatortest

import (
	"bytes"
	"maps"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// checkReads reads all keys of an operators.KeyReader after a commit, now and then. The rows must be
// those of its table, or among those that its windows emit if they close now.
func (tr *trial) checkReads() {
	if _, ok := tr.instances[0].op.(operators.KeyReader); !ok || tr.plan.Key == nil || !tr.chance(8) {
		return
	}
	read := tr.readAll()
	var diff string
	switch {
	case tr.plan.Timing == nil && tr.plan.Table != nil:
		diff = difference(slices.Concat(slices.Collect(maps.Values(read))...), tr.tableRows(), "only read by key", "only in the table")
	case tr.plan.Timing != nil && tr.plan.Table == nil && tr.chance(2):
		closed := tr.closeAndAbort()
		for key, rows := range closed { // a key that has rows may leave out those that lie far ahead
			if n := len(read[key]); n > 0 && n < len(rows) {
				closed[key] = rows[:n]
			}
		}
		diff = difference(slices.Concat(slices.Collect(maps.Values(read))...), slices.Concat(slices.Collect(maps.Values(closed))...), "only read by key", "only emitted by an end-of-input flush")
	}
	if diff != "" {
		tr.t.Errorf("after epoch %d:\n%s", tr.epoch, diff)
	}
}

// readAll returns the rows that a scan finds, by key.
func (tr *trial) readAll() map[string][]string {
	out := tr.sideOutput()
	for _, inst := range tr.instances {
		changed := inst.task.Changed()
		for _, p := range inst.partitions {
			tr.readPartition(inst.op.(operators.KeyReader), p, out)
		}
		if inst.task.Changed() != changed {
			tr.t.Errorf("ReadKey or ListKeys wrote to state")
		}
	}
	return out.byKey()
}

func (tr *trial) readPartition(r operators.KeyReader, partition int32, out *output) {
	var from []byte
	for limit := 1 + tr.rng.IntN(8); ; {
		keys, err := r.ListKeys(partition, from, limit)
		tr.must(err)
		for _, key := range keys {
			if len(keys) > limit || bytes.Compare(key, from) < 0 {
				tr.t.Fatalf("ListKeys(%d, %x, %d) returned %x", partition, from, limit, keys)
			}
			tr.must(r.ReadKey(partition, key, out))
			from = statestore.AfterPrefix(key)
		}
		if len(keys) < limit || from == nil {
			return
		}
	}
}

// closeAndAbort returns the rows that the end of input would bring, by key.
func (tr *trial) closeAndAbort() map[string][]string {
	kept := tr.out
	tr.out = tr.sideOutput()
	for steps := 0; steps < maxSteps && !tr.attempt(columnar.MaxTime); steps++ {
	}
	closed := tr.out.byKey()
	tr.out = kept
	tr.abort()
	return closed
}

// sideOutput returns an output that is not the trial's.
func (tr *trial) sideOutput() *output {
	out := newOutput(tr.t, tr.plan)
	out.keyNames = tr.plan.Key[0]
	return out
}

// tableRows returns the rows of the committed table.
func (tr *trial) tableRows() []string {
	rows := &output{t: tr.t, committed: slices.DeleteFunc(slices.Clone(tr.out.committed), func(e emitted) bool { return !e.table })}
	return rows.lastPerKey()
}

// byKey returns the open epoch's rows, without those that failed.
func (o *output) byKey() map[string][]string {
	rows := map[string][]string{}
	for _, e := range o.open {
		if e.key != "" {
			rows[e.key] = append(rows[e.key], e.text)
		}
	}
	return rows
}
