package statestore

import (
	"bytes"
	"cmp"
)

// CopyFrom adds the entries of another view with the same partitions, without its layout record. It needs none of
// their layouts. wanted selects among the tables that hold keys; the space of Get and Put is OperatorSpaces. Call it
// between epochs. It calls step after each page, which may evict from both tasks.
func (v *View) CopyFrom(from *View, wanted func(space uint8, ns int64) bool, step func() error) error {
	for _, ts := range from.families() {
		for _, ns := range ts.Namespaces(nil) {
			if ts.space == spaceLayout || !wanted(ts.space, ns) {
				continue
			}
			for _, p := range v.task.partitions {
				for rest := []byte{}; rest != nil && ts.Lookup(ns) != nil; {
					var err error
					if rest, err = v.copyPage(ts.Lookup(ns), p, rest); err != nil {
						return err
					}
					if err := step(); err != nil {
						return err
					}
				}
			}
		}
	}
	return from.task.failed
}

// copyPage copies some rows of a partition from a key on, and returns the key that follows them, or nil.
func (v *View) copyPage(t *Table, partition int32, from []byte) (rest []byte, err error) {
	v.task.restoring = true
	defer func() { v.task.restoring = false }()
	rows, size := 0, 0
	err = t.merge(Span{Partition: partition, From: from}, true, func(s *source) (more bool, err error) {
		if rows == pageRows || size >= pageBytes {
			rest = bytes.Clone(s.key)
			return false, nil
		}
		value := s.value
		if value == nil {
			v.scratch = t.appendValue(v.scratch[:0], t.row(s.id))
			value = v.scratch
		}
		rows, size = rows+1, size+len(s.key)+len(value)
		return true, v.restoreValue(partition, recordKey{space: t.family.space, ns: t.ns, user: s.key}, value)
	})
	return rest, cmp.Or(err, v.task.failed)
}
