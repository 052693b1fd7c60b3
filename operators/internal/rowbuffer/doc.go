// Package rowbuffer buffers rows in operator state until the watermark passes them. Rows releases them in
// event-time order, Index serves interval joins, and Ranked keeps the top rows of windows.
//
//	Process    rows.Add(b)
//	Watermark  rows.Release(t, func(b *columnar.Batch) error { ... })
//	FlushEpoch     rows.Flush()
//
// One state key per row would cost six times as much, mostly for rows that are released in the epoch
// in which they arrived. Instead, rows are kept in memory in panes of event time (see timeline). Those
// that remain at the end of an epoch are written to state, one batch per pane and state partition.
// Panes beyond the first few megabytes are then dropped from memory and reloaded when due.
//
// Only rows that exceed memory get a key each: a pane that is too large to sort (see externalSort), and the
// rows of an Index or a Ranked under memory pressure (see keyedPanes and keyedRanks). Methods that
// release rows return operators.ErrUnfinished when the epoch is full, and continue in the next call.
//
// Invariants:
//
//  1. Rows are released by event time, then source, partition and offset. Where rows
//     have no position, as the results of windows, their values break ties.
//  2. Between epochs, state holds every unreleased row and the progress of a partly
//     released pane, so nothing is released twice when a restart resets the watermark.
//
// docs/internals/state.md has the stored formats, under "Buffered rows".
//
// # Goroutines
//
// The package starts no goroutine and takes no lock. A buffer belongs to the task of the operator that has opened it.
//
// # Files
//
//   - [Rows], and releasing rows in order: rows.go, release.go, sorted.go, externalsort.go, tiekey.go.
//   - [Queue], which keeps rows in arrival order: queue.go.
//   - [Index], and its rows without a partner: index*.go, pane.go, keyedpanes.go, unmatched.go.
//   - [Ranked], and closing its windows: rank*.go, keyedranks.go, closing.go, peek.go.
//   - Rows in memory, and their panes: block.go, timeline.go.
//   - Rows in state, as batches or one by one: store.go, encode.go, rowcodec.go.
//   - Reports on the buffered rows, such as when they are due: audit.go, forecast.go.
//   - A list that is sorted when it is read: sortedlist.go.
//
// # Terms
//
// A pane is an interval of event time with its rows, and is a namespace in state. A [Block] holds copies of rows by
// column. A row is due once the watermark has passed it, and is released when the caller gets it back. Spilled rows are
// stored by key, so that the state store can page them. A tie key is the bytes that order rows whose times or ranks are
// equal.
//
// # Tests
//
// The tests here cover each kind of buffer, the encodings and the tie keys. Package operators/builtin tests the
// operators that use the buffers, in files such as join_test.go, top_test.go and dedup_test.go.
package rowbuffer
