package operators

// TableScanner is an Operator that emits a table and can list all of its rows from state. When a
// pipeline is edited behind such a table, the engine brings sinks and other tables up to date from
// that list. Without it, the input must be read again.
type TableScanner interface {
	// ScanTable emits each current row of this instance once, in any order, and changes no state.
	// It is called between epochs.
	ScanTable(out Output) error
}
