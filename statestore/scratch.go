package statestore

// Scratch returns a view for tables that an operator derives from its state. They live
// only in memory: they are not rolled back, logged or checkpointed. They count against
// the budget until Discard.
func (v *View) Scratch() *View {
	t := newTask(v.task.store, v.task.budget, v.task.partitions)
	t.derived, t.mark = true, 0 // matches every row's mark, so no undo is saved
	t.overdraws = v.task.overdraws
	return t.View(v.operator)
}

// NewScratch is like View.Scratch for a view that belongs to no store and has no memory limit. It owns all
// of the given number of partitions, and need not be discarded.
func NewScratch(partitions int32) *View {
	t := newTask(nil, NewBudget(unlimited), make([]int32, partitions))
	for p := range partitions {
		t.partitions[p] = p
	}
	t.derived, t.mark = true, 0
	return t.View("")
}

// MemoryBytes returns the memory that the view holds, including what it has counted with Charge.
func (v *View) MemoryBytes() (bytes int64) {
	for _, used := range v.used[:slack] {
		bytes += used
	}
	return bytes
}

// Discard frees a view returned by Scratch and invalidates its tables.
func (v *View) Discard() {
	v.unchargeAll()
	v.spaces = nil
}

// CopyFrom replaces the contents of t with those of from. Both must be in the same family of a
// Scratch view.
func (t *Table) CopyFrom(from *Table) error {
	if len(t.rows) < len(from.rows) {
		t.rows = make([]uint64, len(from.rows))
	}
	copy(t.rows, from.rows[:from.next*from.width])
	t.next = from.next
	t.live = from.live
	t.free = append(t.free[:0], from.free...)
	entries := append(t.idx.entries[:0], from.idx.entries...)
	t.idx = from.idx
	t.idx.entries = entries
	t.arena.copyFrom(&from.arena)
	t.order = nil
	return t.account()
}

// compactScratch removes the garbage of a Scratch view's table, which has no commit to do it.
// A compaction visits every row, so the garbage must also outweigh their number.
func (t *Table) compactScratch() {
	if t.family.view.task.derived && t.arena.needsCompaction() && t.arena.dead > 8*int(t.next) {
		t.compact()
	}
}
