package statestore

// Number returns a small number for the row in a slot, by which a caller can index a slice of its
// own. Rows are numbered from 0, and the numbers of removed rows are reused like their slots.
func (t *Table) Number(s Slot) int { return int(s / t.width) }
