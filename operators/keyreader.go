package operators

// KeyReader is a keyed Operator whose current results applications can read by key, through the
// console's API and `millrace pipeline get`. The key is that of the first input in Plan.Key, and
// Plan.Output must have columns of the same names. An operator with Plan.Timing is listed as one
// that has windows.
//
// The engine calls these methods on the operator's goroutine, and only while its state is that
// of the last commit. They must not write to state, and must leave the instance usable when they
// fail: their errors go to the application, and the pipeline continues. The pipeline waits for each
// call, so it should be short.
type KeyReader interface {
	// ReadKey emits the current rows of one key to the main port: its rows in the table, or what its
	// open windows would emit if they closed now. key is encoded as in columnar.Keys, and belongs to
	// the given state partition of this instance. If Emit fails, ReadKey must return that error.
	ReadKey(partition int32, key []byte, out Output) error

	// ListKeys returns the least keys of a partition that are not below from, in ascending byte order.
	// It returns limit of them, or fewer if there are no more. from need not be a valid key; nil
	// precedes all. The caller keeps the result.
	//
	// A scan passes each to ReadKey, so a key without rows is harmless. A key with very many rows can
	// be listed in parts: longer keys that begin with it, none of which is a prefix of another.
	ListKeys(partition int32, from []byte, limit int) ([][]byte, error)
}
