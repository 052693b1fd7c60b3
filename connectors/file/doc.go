// Package file implements the `file` source and sink, which read and write rows in text files.
//
// Containers, such as Parquet files, are read by package lake. Otherwise a source position is the offset of the next row plus the file's identity. The sink is staged: it
// writes an epoch's rows to a side file, and copies them to the output once the epoch has committed.
//
// source.md and sink.md describe both for users.
//
// # How it works
//
// A split is named by a path, and reads everything that is written there. Log rotation gives names and inodes to other
// files, so the source recognizes a file by the bytes that it has read from it. Begin with source.go and sink.go.
//
// The package starts one goroutine for each pipe, which reads the pipe into a buffer (pipe.go). Package readahead can
// decode a file on further goroutines. The rest of this package runs in the engine's calls. The readers of a source
// share their claims on files under the source's locks, and all sources share one pool of descriptors.
//
// # Files
//
//   - Registration and planning: file.go, contract.go, record.go.
//   - Finding a source's files: source.go, match.go, listing.go, folder.go, numbers.go, order.go, overtaken.go.
//   - Positions, and recognizing files: position.go, identity.go, rewritten.go, history.go, renamed.go, forgotten.go, returned.go.
//   - Reading and decoding: reader.go, lines.go, textreader.go, content.go, onecolumn.go, readahead.go, pipe.go.
//   - Log rotation: rotation.go, copies.go, archived.go, outdated.go.
//   - Patterns with many files, and their descriptors: shared.go, kept.go, departed.go, descriptors.go.
//   - Files that are read as a table: table.go, emptied.go.
//   - Replays, and the text of failed rows: replay.go, redecode.go, finder.go, originals.go.
//   - The sink: sink*.go, sidefiles.go, output.go, newpath.go, results.go.
//   - Outputs that earlier versions have left: continue.go, mark.go.
//   - Compression and operating systems: compress.go, system_*.go, birthtime_*.go.
//
// # Terms
//
// A file's identity is what recognizes it under any name. A split's history lists the files that it has left behind. A
// claim records the files that an open reader owns. A kept file has an open descriptor whether or not a reader uses it,
// and a departed file has left its path. The output is the file at a sink's path.
//
// # Tests
//
// The tests here use real files. random_test.go rotates a log at random while a pipeline commits, aborts and restarts,
// and expects each line exactly once. Package engine uses the connector in whole pipelines, and conformance/lake
// exchanges Parquet files with other programs.
package file
