// Package aggregate implements the verbs aggregate and over, which share the `compute` mapping. Package aggfunc has the
// functions, and package window assigns rows to windows. There are four operators:
//
//	aggregate  final event-time windows: tumbling, hopping, cumulative and session
//	totals     no window, or corrected windows: a table with one row per key
//	trailing   a window that ends at each row (`last`, `last_rows`, `next`)
//	over       SQL's window functions: a table with every input row
//
// State can exceed memory, and one watermark can release more results than fit in an epoch. So the operators keep their
// state in paged tables, and work on a batch of keys at a time. Windows have no timer per key: a window is a state
// namespace, which is walked and then dropped as a whole. Long work runs in steps. A step stores its progress and returns
// operators.ErrUnfinished, and the engine calls again in the next epoch.
//
// # Ownership
//
// The package starts no goroutine and takes no lock. An operator instance belongs to the task that calls it. All
// instances share the planned computation, in which only the atomic flag validating changes.
//
// # Files
//
//	aggregate.go  the verb aggregate: its spec, and the plan for event-time windows
//	compute*.go   `compute`: planning the calls, placing their state, running their accumulators, excerpts of lists
//	window*.go    the windowed operator: closing in steps, cumulative windows, `fill`, early results, look-ups
//	hopping*.go   hopping windows, merged from panes in memory or a page at a time
//	session*.go   session windows, merged from fragments
//	totals*.go    the aggregate without a window
//	corrected*.go windows that never close, as totals whose keys include the window
//	trailing*.go  trailing windows: the rows in memory (trail), and their two layouts in state (store)
//	over*.go      the verb over
//	combine*.go   pre-aggregation before the exchange
//	edit*.go      converting state after an edit of `compute`
//
// contract.go lists the optional interfaces that each operator implements.
//
// # Terms
//
// An entry is one item of `compute`, and a call is one aggregate function in it. A program is the compiled expression of
// an argument. A group is the state of one key in one window: a row of a state table, which is found by its slot and
// consists of 64-bit words and variable-length blobs. An element is a value that a call keeps under a state key of its
// own, such as a distinct value of count_distinct.
//
// A state space holds a family of tables, one in each namespace. A table is partial if some of its rows are only on disk.
// A scratch table is derived from state and is never stored. A pane is a slice of event time in which rows are
// accumulated. A label identifies a window or pane by its end, and is its namespace. A fragment is the part of a session
// in one pane.
//
// A partial, as a noun, is the aggregate of some of a group's rows. An early result is the result of an open window
// (`emit: on_change`). A late call was added by an edit after some input was gone, and is unrelated to late rows.
//
// # Tests
//
// The tests here cover steps, memory budgets, restarts, old state, edits and pre-aggregation. The results of each kind of
// window and function are tested in operators/builtin, in files such as aggregate_test.go, windows_test.go,
// sessions_test.go, totals_test.go, trailing_test.go and over_test.go. Package engine runs aggregates in whole pipelines,
// and engine/internal/lifecycle compares those pipelines with a model.
package aggregate
