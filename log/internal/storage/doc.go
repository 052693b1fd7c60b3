// Package storage stores partition logs durably in one data directory. It appends, reads,
// syncs, recovers, compacts and deletes segments of record batches, which it keeps as
// received. Package segment has the file formats, package journal the write-ahead log.
//
// It tracks offsets, leader epochs, producers and transactions. It knows nothing of
// other nodes or topic names, and callers supply the high watermark (see Replica).
//
//	disk, err := storage.Open(storage.Options{FS: vfs.OS(), Dir: dir, Fatal: fail})
//	l, err := disk.OpenLog(topicID, 0, storage.Config{})
//	t, err := l.Append(batch, storage.AppendOptions{LeaderEpoch: 4}) // never waits for the disk
//	err = l.WaitDurable(ctx, t.LastOffset+1)
//	data, err := l.Read(t.BaseOffset, 1<<20, l.Durable())
//	err = disk.Close(brokerEpoch)
//
// The formats are described in docs/internals/storage-format.md.
// docs/internals/durability.md explains the commit rounds and the journal.
//
// # Goroutines
//
// Appends and reads run on their callers' goroutines. A [Disk] has four goroutines of its own. The committer makes the
// appends of all logs durable, in rounds, and starts helpers that sync files side by side. The flusher syncs segments
// whose data is durable only in the journal. The housekeeper writes checkpoints and indexes, and tracks free space. The
// cleaner compacts one log at a time. lock.go has a log's locks and their order.
//
// # Files
//
//	the data directory      disk.go, options.go, node.go, empty.go, restoring.go, partitions.go
//	one log                 log.go, lock.go, logdir.go, epochs.go, producers.go
//	appending               append.go, write.go
//	making appends durable  commit.go, commitstate.go, staging.go, flusher.go
//	reading                 read.go, lookup.go, headers.go, stored.go, tail.go
//	open files              handles.go, writers.go, reclaim.go
//	caches and recovery     checkpoint.go, indexfile.go, recover.go, recovertail.go, replay.go
//	removing records        retain.go, truncate.go, compactor.go, clean*.go, offsetmap.go
//	what replication needs  replica.go, replicas.go, horizon.go
//	errors and damage       errors.go, fault.go, holes.go, inspection.go, repair.go, scrub.go, quarantine.go
//	checking a directory    verifydir.go, verifylog.go
//
// # Terms
//
// A round is one group commit: it takes every log that was written since the previous round. A log's caches are its
// checkpoint, indexes and producer snapshots. A hole is a run of damaged batches, which another replica can repair. A
// log's horizon describes the tombstones and transaction markers that it no longer has. Quarantine is the folder that
// keeps damaged and unexpected files for an operator.
//
// # Tests
//
// crash_test.go and journalcrash_test.go crash at every call of the file system, and fault_test.go makes calls fail.
// clean_model_test.go compares compaction with a model, and replica_model_test.go a follower with its leader.
// format_test.go pins the formats and fuzzes recovery. Package log tests whole nodes, also on the data of earlier
// releases, and conformance/soak kills nodes under load.
package storage
