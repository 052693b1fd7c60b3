// Package codec decodes records and lines into columns and encodes them back. It holds the format
// registry and the formats json, csv, debezium, lines and bytes, and knows no connector. Formats that need a
// library are packages below this one.
//
// To add a format, register a Format from a new file.
//
// # How it works
//
// Building a tree or a map for each row is slow. So a [Decoder] parses values straight into columns, and skips the
// columns that nobody reads. Connectors accept formats by [Kind], so a new format needs no change to them.
//
// The package starts no goroutine. A Decoder is not safe for concurrent use; package readahead clones decoders to use
// several processors. A lock guards the registry of formats.
//
// # Files
//
//   - The contracts, and the registry: codec.go, kind.go, frame.go, container.go.
//   - What a format can reach at run time, such as a schema registry: open.go, schemaregistry.go.
//   - The format json: json*.go.
//   - The format csv: csv*.go.
//   - The format debezium: debezium*.go.
//   - The formats lines and bytes: lines.go, bytes.go.
//   - Reading values from text: textvalue.go, decimalvalue.go, timereader.go.
//   - Writing numbers and times: number.go, timestamp.go.
//   - What decoders share: columns.go, clone.go, and guessed.go for columns whose types were guessed.
//
// # Terms
//
// A [Framer] cuts the text of a file into rows. A [Container] is a binary file with its own schema. A [ChangeDecoder]
// reads a table's changelog, and an [Unpacker] finds several rows in one value. In the JSON decoder, a layout remembers
// the text between an object's values, so that keys need not be parsed. A shortcut reads a value in the most common
// notation of its type.
//
// # Tests
//
// Most test files here are named after a format. jsonoracle_test.go compares the JSON decoder with encoding/json.
// samples_test.go reads the files in testdata/samples as various programs would save them.
// connectors/builtin/types_test.go sends every type through every format, and conformance/debezium reads what the real
// Debezium writes.
package codec
