// Package upgrade carries state and sinks over to a changed pipeline, and rewinds one.
//
// Topics forget their input, so state and sinks are soon the only copy of most results. The rule is that deleting
// input that has been read changes no result. A gap is input that has fed an operator, and that a backfill would
// not get again. The backfill is complete if no gap reaches an open window; state without windows needs every row.
//
//	the operator                    no flag        --rebuild-state, complete   --rebuild-state, with a gap
//	------------------------------  -------------  --------------------------  ----------------------------------
//	is unchanged                    kept           kept                        kept
//	is stale: its state fits, but   kept           rebuilt                     kept, with a warning
//	  mixes versions, lacks rows,
//	  or follows a rebuilt one
//	is new, and reads a stream      starts empty,  built                       built from what is left, with a loss
//	                                with a loss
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
// In place of a refusal, --drop-state discards what the operator has from streams, with a loss. An operator is
// judged together with those that hold rows of its table. No flag deletes or rewrites a final window that is not
// complete. A conversion keeps the state of every call that stays, and every final result; see convert_plan.go.
// A gap also counts if it reaches only the values that an edit replaces; see gaps_discarded_values.go.
// An operator that forgets the final windows of its tables counts as windowed; see gaps_forgotten_results.go. The parts of a query
// are judged more strictly, and a rebuild discards those that it no longer has; see plan_query_parts.go.
//
// A conversion copies an aggregate's state into the layout of its edited calls. A refill gives a join of tables
// the columns that an edit reads, from the state of those tables. A plan reports both as "migrated". A late call
// is an aggregate function that was added after input had been deleted. A target position is where a rewind
// leaves a split. The switch is the commit from which new state replaces the old.
//
// A plan takes four steps:
//
//  1. What has changed: plan_changes.go, from what changelog_scan.go finds in the changelog and connector_verdicts.go outside.
//  2. Where each input's rows come from: backfill_inputs.go; backfill_graph.go connects them.
//  3. Which gaps that has: gaps_sources.go for each source, gaps.go for each operator.
//  4. What becomes of each operator and sink: rebuild_plan.go, rebuild_drop_state.go and refresh_plan.go; for a rewind, rewind_plan.go.
//
// It only reads. rebuild.go, convert.go, convert_refill.go, refresh.go and rewind.go carry it out.
package upgrade
