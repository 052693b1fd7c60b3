// Package table implements the operators table, changes and gather, and a filter whose condition calls now(). It also
// has the parts with which other operators read or emit a table: [Latest] and [Versioned] answer lookups, [NetChanges]
// consolidates an epoch's input, [Changes] batches the output, [Traces] picks its trace contexts, and [Expiry] deletes
// old keys.
//
// A table travels between operators as inserts and retractions of rows. A key's changes can come from several
// partitions or tasks in any order, and the result must not depend on that order. So an operator writes its input to
// state as it arrives, and usually emits at the end of the epoch: it compares each changed key with the row that it
// had before. State can be larger than memory. Work on very many keys therefore returns operators.ErrUnfinished when
// the epoch is full, and continues after the commit.
//
// # Goroutines
//
// The package starts no goroutine and takes no lock. Each value belongs to one operator instance, and so to one task of
// the engine.
//
// # Files
//
//	table.go          the table operator's YAML keys and plan
//	latest*.go        Latest, the latest row of each key: tombstones, snapshots of files, lookups, a new key for a table
//	versioned*.go     Versioned, a table that answers lookups as of an event time
//	row_id*.go        the table operator with `row_id`, which keeps every row
//	clock_filter*.go  the filter with now(), whose rows enter and leave as time passes
//	expiry*.go        `expire`, for this package and for other keyed operators
//	changes_*.go      the operators changes and gather; NetChanges, Changes and Traces
//	state_*.go        work on stored rows: pages, reads by key, a secondary index, listing after an edit, truncation
//	contract.go       the optional interfaces that each operator implements
//
// # Terms
//
// A row is offered to its key, and wins if it replaces the stored row. A tombstone is a stored delete, which keeps an
// older row from winning. A snapshot is one complete reading of a source such as a reference file.
//
// The horizon of a Versioned is the earliest time that a lookup can still ask for. A later change is pending until the
// horizon passes it, and is then promoted to its key's row. A source is dated if the records that it held at the first
// start, its backlog, count as versions with their own event times.
//
// In a filter with now(), a bound is one comparison with the clock, and its cutoff is the value that the clock has
// reached. A row is shown while it is in the result.
//
// From package statestore: a space is a numbered part of an operator's state, and holds a family of tables. A slot is
// the place of a key in a table, and has words and blobs. A table is partial if some of its rows are only on disk. A
// page is a group of rows that a cursor has read.
//
// # Tests
//
// Most tests are in operators/builtin: table*_test.go, expire_test.go and rowid_test.go, and join*_test.go for
// Versioned and Index. Package engine tests tables and the filter with now() in whole pipelines, and package
// engine/internal/lifecycle tests them against a model. The tests here cover only EachPage.
package table
