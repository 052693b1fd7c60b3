// Package topic implements the `topic` source and sink, which read and write the log.
//
// The source decodes raw record batches straight into columns; a split is a partition, and a
// position is the next offset. The sink writes into the epoch's transaction.
//
// source.md and sink.md describe both for users.
//
// # How it works
//
// The readers of a source share a fetcher, so that one request to each broker serves all partitions. A sink encodes
// rows into a small chunk of records, and appends the chunk when it is full. A sink whose name has {table} copies a
// database. It cannot use the epoch's transaction, and writes each step in a transaction of its own.
//
// The package starts no goroutine; the log's client does the fetching and sending. A reader or a sink belongs to the
// goroutine that calls it. The tasks of a sink share a topic's cached configuration, and a lock for creating topics.
//
// # Files
//
//   - Registration and planning: topic.go, contract.go.
//   - The source, and the offsets that it reads: source.go, reader.go, end.go, outdated.go, lookahead.go.
//   - Decoding records and their metadata: decoding.go, record.go, tombstones.go.
//   - How far a reader is behind: lag.go, asof.go.
//   - Reading records again: replay.go, redecode.go, finder.go.
//   - Tables whose reader may have missed a tombstone: sweep.go.
//   - Sources that are read through an intake: intake.go.
//   - The sink: sink.go, chunk.go, topicconfig.go.
//   - Keys: key.go, keyformat.go, plainkeys.go.
//   - Headers, including trace contexts and watermarks: headers.go, trace.go, watermarks.go, contents.go.
//   - A sink whose rows choose their topics: router.go, family.go.
//   - Forwarding records from a source to a sink: forward.go, kept.go.
//   - Copying a database to topics: copies.go, copywrite.go, copyremoval.go.
//
// # Terms
//
// A part is an item of a record's metadata that a pipeline can read. An intake is a topic to which another source
// appends what it receives. A family is the topics whose names begin with one prefix. A finder fetches the record of a
// failed row again. A sweep reads a topic's keys to find those that must be deleted: from a copy's topic, or from a
// source's table.
//
// # Tests
//
// The tests here cover the source, the sink, decoding, routing, traces and copies. Package engine uses both connectors
// in whole pipelines, and engine/internal/lifecycle compares such pipelines with a model. conformance/database tests
// the copy of a database to topics.
package topic
