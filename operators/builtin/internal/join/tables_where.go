package join

import "github.com/millrace/millrace/operators"

// rowChanges holds changes of many-side rows until `where` is evaluated for a batch of them. A single-side row that
// does not satisfy `where` then counts as missing.
type rowChanges struct {
	pairs *encodedPairs
	list  []rowChange
	data  []byte // backs the byte slices in list
}

// rowChange holds the arguments of tablesJoin.emit.
type rowChange struct {
	before, after, trace []byte
	rowUpdate
}

// clone copies bytes, which may be nil.
func (w *rowChanges) clone(b []byte) []byte {
	if b == nil {
		return nil
	}
	at := len(w.data)
	w.data = append(w.data, b...)
	return w.data[at:]
}

// emit retracts a many-side row's old result and emits its new result. before and after are that row, and p is its
// match. Call flush after the last call of emit.
func (j *tablesJoin) emit(before, after []byte, p rowUpdate, out operators.Output) error {
	w := j.unchecked
	if w == nil {
		return j.emitChecked(before, after, p, out)
	}
	w.list = append(w.list, rowChange{w.clone(before), w.clone(after), w.clone(j.out.Trace), rowUpdate{w.clone(p.was), w.clone(p.is)}})
	for i, pair := range [...][2][]byte{{before, p.was}, {after, p.is}} {
		if pair[0] != nil && pair[1] != nil {
			if err := w.pairs.add(bySide(j.many, pair[0], pair[1]), i == 0 || j.scanning); err != nil {
				return err
			}
		}
	}
	if len(w.list) < chunkKeys && !w.pairs.full() {
		return nil
	}
	return j.check(out)
}

// check evaluates `where` for the waiting changes, and emits their results.
func (j *tablesJoin) check(out operators.Output) error {
	w, trace := j.unchecked, j.out.Trace
	passed, err := w.pairs.evaluate(out)
	pair := int32(-1)
	matching := func(many, single []byte) []byte {
		if many == nil || single == nil {
			return nil
		}
		if pair++; len(passed) == 0 || passed[0] != pair {
			return nil
		}
		passed = passed[1:]
		return single
	}
	for i := 0; i < len(w.list) && err == nil; i++ {
		c := w.list[i]
		j.out.Trace = c.trace
		err = j.emitChecked(c.before, c.after, rowUpdate{matching(c.before, c.was), matching(c.after, c.is)}, out)
	}
	w.list = w.list[:0]
	w.data = w.data[:0]
	j.out.Trace = trace
	return err
}

// begin prepares a series of calls of emit. It discards any changes that a failed read has left waiting.
func (j *tablesJoin) begin(scanning bool) {
	j.scanning = scanning
	if w := j.unchecked; w != nil {
		w.list, w.data = w.list[:0], w.data[:0]
		w.pairs.reset()
	}
}

// flush ends a series of calls of emit.
func (j *tablesJoin) flush(out operators.Output) error {
	if j.unchecked != nil {
		if err := j.check(out); err != nil {
			return err
		}
	}
	return j.out.Flush(out)
}
