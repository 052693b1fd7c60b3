// Package lake reads and writes rows as whole objects with names: those of an object store, or the files
// of a directory. It is the source and sink `s3`, the sink `directory`, and `file` for containers.
//
// An object is written once. So the source remembers which objects it has read, and the sink names each
// after its delivery, which makes a repeat harmless.
//
// A connector supplies a [Store] to read from or a [Target] to write to, and calls [PlanSource] or [PlanSink]. [Local]
// is the Store of files. The sink `iceberg` and the text files of `file` use parts of the package too.
//
// A source has a fixed number of splits, which share the objects by the hash of their names. A split for each object
// would restart all tasks whenever an object appears.
//
// # Goroutines
//
// The engine interrupts a Read at the end of each epoch, and a request to a store can take longer than that. So a
// reader takes each step in a goroutine, one step at a time, and a later Read picks up the result (background.go). The
// package starts no other goroutine. A sink works on its caller's goroutine.
//
// # Files
//
//	stores and listings        store.go, local.go, inode_*.go, pattern.go, order.go
//	the source                 source.go, background.go, stream.go, position.go, contract.go
//	which objects were read    identity.go, recognize.go, absent.go
//	objects as one table       table.go, rescan.go
//	the rows of one object     object.go, container.go, text.go, lookahead.go
//	reading rows again         replay.go, finder.go, redecode.go
//	finding the schema         describe.go, merge.go, sample.go
//	columns in folders' names  hive.go, folders.go, textfolders.go
//	the sink                   sinkplan.go, sink.go, partition.go, sorter.go
//
// # Terms
//
// A container is an object in a format that is not text, such as Parquet. A position is where a split continues, and a
// mark records an object that the split has finished. An object's identity is what a split remembers of it beside its
// name, to recognize it after a rename. An object is absent if it has a mark but a listing lacks it. A span is a
// stretch of an object that was read without another object in between. A delivery is a range of committed rows in one
// partition of the outbox, which a sink writes at once.
//
// # Tests
//
// The tests here cover parts, such as patterns, positions and the sorter. The sources and sinks are tested in
// connectors/s3, connectors/directory and connectors/file. conformance/lake runs them on MinIO and SeaweedFS, and
// exchanges Parquet with DuckDB and pyarrow.
package lake
