// Package parquet implements the format `parquet`, a codec.Container.
//
// It takes the metadata's structures and some encoders from parquet-go, and handles pages itself: values
// move between pages and columns in bulk, and no size that a file states is trusted.
//
// parquet.md describes the format for users.
//
// # How it works
//
// A reader parses the footer, and matches the declared columns with the file's schema by name. It skips the row groups
// whose statistics show that no row is wanted, and decodes the others a page at a time. A writer takes columns apart
// into leaves, and writes a row group once they are large enough.
//
// A reader or a writer belongs to one goroutine. A reader that reads ahead starts a goroutine for each queued row
// group, which owns that group until it is decoded (readahead.go). The reader alone reads the file, and reports errors
// and warnings.
//
// # Files
//
//   - Registration: parquet.go.
//   - A file's metadata and schema: footer.go, thrift.go, schema.go, leaftype.go.
//   - Matching the schema with columns: bind.go, describe.go, fields.go.
//   - Reading row groups: reader.go, fetch.go, skip.go, readahead.go.
//   - Decoding pages: page.go, cursor.go, encoding.go, delta.go, values.go, convert.go.
//   - Assembling nested values, and printing whole rows: nested.go, print.go.
//   - Writing: writer.go, shred.go, chunk.go, dictionary.go, bounds.go.
//   - Compression, in both directions: compression.go.
//
// # Terms
//
// Row group, column chunk and page are Parquet's terms. A node is a part of a file's schema, and a leaf is a node that
// holds values. A leaf's column has a slot for each value, null and empty list. A cursor passes over the slots of one
// leaf. To shred a column is to take it apart into slots.
//
// # Tests
//
// The tests here cover reading, writing, encodings, skipping and reading ahead. damage_test.go reads damaged files.
// conformance/lake exchanges files with DuckDB and pyarrow. The connectors file, directory, s3 and iceberg test their
// use of the format.
package parquet
