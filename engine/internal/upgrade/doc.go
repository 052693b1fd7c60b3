// Package upgrade carries state and sinks over to an edited pipeline, and rewinds a pipeline.
//
// Topics delete old input, so state and sinks are soon the only copy of most results. Deleting input that has been
// read must change no result. So a planner, which only reads, first finds out what a backfill would lack, and then
// decides for each operator:
//
//	the operator                    no flag        --rebuild-state, complete   --rebuild-state, with a gap
//	------------------------------  -------------  --------------------------  ----------------------------------
//	is unchanged                    kept           kept                        kept
//	is stale: its state fits, but   kept           rebuilt                     kept, with a warning
//	  mixes versions, lacks rows,
//	  or follows a rebuilt one
//	is new, and reads a stream      built; with a  built                       built from what is left, with a loss
//	                                gap, refused
//	is new, and feeds existing      starts empty,  built                       built from what is left, with a loss
//	  state                         with a loss
//	is new, and reads a table       refused        built                       built from what is left, with a loss
//	is an aggregate whose columns   converted      rebuilt                     converted
//	  were removed, reordered or
//	  reworded
//	is an aggregate with new calls  refused        rebuilt                     converted; the new calls get what
//	                                                                           is left, with a loss
//	is an aggregate whose new calls refused        rebuilt                     refused; with --accept-gap, as in
//	  replace others                                                           the row above
//	is a join of tables of which    refilled       refilled                    refilled
//	  other columns are read
//	is unfit: it cannot use its     refused        rebuilt                     refused; with --accept-gap, built
//	  state, as in every rewind                                                from what is left, with a loss
//	was removed, or its input was   refused        refused                     refused
//	  moved back
//
// In place of a refusal, --drop-state discards what the operator has from streams, with a loss. An operator is decided
// together with the operators that hold rows of its table. No flag deletes or rewrites an incomplete final window.
//
// # Terms
//
// A backfill computes state again, from other state and a replay of the input. A gap is input that has fed an operator,
// and that a backfill would not get again. A backfill is complete if no gap reaches an open window; state without
// windows needs every row. A loss records what state lacks. A final window that a gap reaches is spared: sinks keep it.
//
// A conversion copies an aggregate's state into the layout of its edited calls, or aggregate functions. A late call
// was added after input had been deleted. A refill gives a join of tables other columns, from those tables' state.
// A plan reports conversions and refills as "migrated". A refresh writes a table to its sink again. A target position
// is where a rewind leaves a split. The switch is the commit from which new state replaces the old.
//
// # Goroutines
//
// The caller's goroutine owns the planner and the [Work]. It waits for the goroutines that verify connectors, convert
// each task's state, and run a backfill's temporary shard.
//
// # Files
//
//	upgrade.go       the entry points, and the Work that a worker must do
//	plan*.go         the planner; plan_changes.go finds what has changed
//	connector_*.go   sources and sinks whose external system or stored input has changed
//	backfill*.go     where each input's rows come from, the resulting graph, and running it
//	gaps*.go         what each source cannot replay, and which operators that reaches
//	rebuild*.go      rebuilding or dropping state; rebuild_plan.go implements the table above
//	convert*.go      conversions, late calls and refills
//	refresh*.go      refreshes, and deleting a sink's obsolete keys
//	rewind*.go       a rewind, alone or with downstream pipelines
//	changelog_*.go   scanning the changelog, the switch, and deleting unused state
//
// Five files refine the table. A conversion keeps every call that stays, and every final result (convert_plan.go).
// A gap also counts if it reaches only values that an edit replaces (gaps_discarded_values.go). An operator that forgets
// final windows counts as windowed (gaps_forgotten_results.go). The parts of an SQL query follow stricter rules
// (plan_query_parts.go). Windows that change between final and corrected are unfit even if their state is empty
// (plan_window_kinds.go).
//
// # Tests
//
// plan_test.go and backfill_graph_test.go test decisions. Most tests run whole pipelines in package engine, such as
// rebuild_test.go, columns_test.go, refresh_test.go and rewind_chain_test.go. Package engine/internal/lifecycle checks
// random edits and rewinds against a model.
package upgrade
