// Package statestore holds the keyed state of one pipeline on one worker. State is used
// in open-addressing hash tables; its changes are captured per epoch, checkpointed to
// Pebble and restored from the changelog.
//
// A Pebble access costs a microsecond or more, a table lookup ten nanoseconds. So the tables
// hold all that fits, the changelog (one record per changed key and epoch) makes it durable, and
// Pebble holds the rows that were evicted and shortens replay after a restart. Pebble runs
// without a write-ahead log and may lose recent writes in a crash; replay starts at the
// position it holds.
//
//	store, err := statestore.Open(statestore.Options{Dir: dir, Identity: id})
//	task, err := store.Task([]int32{0, 1, 2, 3})
//	err = task.Load()
//	// task.Restore(...) for each changelog record from task.Position(p) on
//	view := task.View("per_ad_minute") // what an operator gets as Context.State
//
// The package is independent of the log, transactions and operators: the engine writes
// Changes to the changelog and calls Commit once the transaction has committed.
//
// # Map of the source
//
// docs/internals/state.md explains the changelog, checkpoints and restores.
//
// One goroutine at a time uses a [Task], with its views and tables. Checkpoints and evictions run on that goroutine,
// between epochs. Beside Pebble's own goroutines, a store has one that compacts deleted ranges while there are any. A
// checkpoint that writes sorted files closes each in a goroutine, and waits for it.
//
//	store, task and view      store.go, task.go, view.go, partitions.go, timers.go, layout.go
//	tables                    table.go, tables.go, row.go, rows.go, slab.go, index.go, arena.go, blob.go, number.go,
//	                          prefetch.go, undo.go
//	keys in order             order.go, sort.go, scan.go, cursor.go
//	the changelog             codec.go, pieces.go, entry.go, rename.go, sweep.go
//	checkpoints and restores  checkpoint.go, ingest.go, position.go, load.go, restore.go, copy.go
//	memory and spilling       budget.go, burst.go, evict.go, fetch.go, filter.go, keystarts.go, blockcache.go, indexmemory.go
//	reading from the disk     disk.go, direct.go, block.go, fileindex.go, filefilter.go, readpace.go
//	the Pebble database       database.go, identity.go, lazy.go, fork.go, damage.go, health.go, compaction.go,
//	                          reclaim.go, bufferedfs.go
//	temporary data            scratch.go, excerpt.go, bag.go
//
// A view is the state of one operator in one task. A family is a set of tables with one layout, one table for each
// namespace. A slot is the place of a row in its table. A blob is a byte string that a row refers to. A row is touched
// if the open epoch has written it, and dirty if Pebble lacks its committed value. A table is partial if some of its
// keys are only on disk. A sweep writes the tombstones of a dropped namespace over several epochs.
//
// model_test.go and spill_test.go compare a task with a model, and crash_test.go checks what a crash leaves.
// testdata/format.golden pins the format. Package engine/internal/lifecycle tests state within whole pipelines, and
// cli/testdata/state has state that releases wrote.
package statestore
