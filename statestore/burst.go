package statestore

// OutputFull is EpochFull for an operator that multiplies rows, and has emitted so many bytes of them in the open
// epoch. Those take memory in the operators behind it, but many of these charge it only when the epoch ends.
// So all tasks of the operator together may emit an eighth of the budget and its overdraft, and a
// sixteenth of that once the epoch is full. It is false for 0 bytes.
func (v *View) OutputFull(bytes int) bool {
	if bytes == 0 {
		return false
	}
	t := v.task
	limit := t.budget.limit.Load()
	share := (limit + overdraft) / 8 / int64(t.store.total) * int64(len(t.partitions))
	return limit == 0 || int64(bytes) > share || int64(bytes) > share/16 && v.EpochFull()
}
