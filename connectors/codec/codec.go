package codec

import (
	"cmp"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Format declares a codec. It defines and documents what the `format` key accepts.
type Format struct {
	Name    string
	Summary string
	Doc     string
	Fields  []spec.Field // options under `format: {json: {…}}`
	// Kinds lists where connectors accept the format without naming it.
	Kinds Kind

	// Schema returns the row schema, given the declared one (nil if none). Errors are *spec.Error.
	Schema func(declared *columnar.Schema, cfg spec.Config) (*columnar.Schema, error)
	// NewDecoder returns a decoder for schema. want lists the columns to read (nil for all); the others
	// are not parsed and come out as nulls.
	NewDecoder func(schema *columnar.Schema, want []string, cfg spec.Config) (Decoder, error)
	// NewChanges replaces NewDecoder in changelog formats. key names the table's primary key. It is nil
	// if the source is not a table, which is an error.
	NewChanges func(schema *columnar.Schema, want, key []string, cfg spec.Config) (ChangeDecoder, error)
	// NewEncoder returns an encoder for schema. It is nil for read-only formats.
	NewEncoder func(schema *columnar.Schema, cfg spec.Config) (Encoder, error)
	// NewRecordEncoder, if set, replaces NewEncoder for the values of records. beside names the columns
	// that their keys and headers hold.
	NewRecordEncoder func(schema *columnar.Schema, beside []string, cfg spec.Config) (Encoder, error)

	// Magic is how the files of a Container begin, and Extension how their names end: ".parquet".
	Magic, Extension string
	// OpenFile returns a reader of the columns want (nil for all); the others come out as nulls.
	OpenFile func(f File, schema *columnar.Schema, want []string, cfg spec.Config) (FileReader, error)
	// DescribeFile returns the declaration that reads all of a file's columns.
	DescribeFile func(File) (*columnar.Schema, error)
	// PrintFile, if set, lets error rows show the rows of a file.
	PrintFile func(File) (RowPrinter, error)
	// NewFileWriter begins a file. With io.Discard it checks a sink's schema and options.
	NewFileWriter func(w io.Writer, schema *columnar.Schema, cfg spec.Config) (FileWriter, error)
}

// Decoder returns a decoder for a source. key is nil unless the source is a table.
func (f *Format) Decoder(schema *columnar.Schema, want, key []string, cfg spec.Config) (Decoder, error) {
	if f.NewChanges != nil {
		return f.NewChanges(schema, want, key, cfg)
	}
	return f.NewDecoder(schema, want, cfg)
}

// Encoders checks a sink's options and returns the constructor of its encoders. Together they log
// at most one warning about what they write. The logger may be nil.
func (f *Format) Encoders(schema *columnar.Schema, cfg spec.Config) (func(*slog.Logger) (Encoder, error), error) {
	var once sync.Once
	_, err := f.NewEncoder(schema, cfg)
	return func(logger *slog.Logger) (Encoder, error) {
		e, err := f.NewEncoder(schema, cfg)
		if w, ok := e.(warningEncoder); ok && logger != nil {
			w.onWarning(func(text string) { once.Do(func() { logger.Warn(text) }) })
		}
		return e, err
	}, err
}

// RecordEncoders is Encoders for the values of records; see NewRecordEncoder.
func (f *Format) RecordEncoders(schema *columnar.Schema, beside []string, cfg spec.Config) (func(*slog.Logger) (Encoder, error), error) {
	if f.NewRecordEncoder == nil {
		return f.Encoders(schema, cfg)
	}
	values := Format{NewEncoder: func(schema *columnar.Schema, cfg spec.Config) (Encoder, error) {
		return f.NewRecordEncoder(schema, beside, cfg)
	}}
	return values.Encoders(schema, cfg)
}

// warningEncoder is an Encoder that can notice output which is probably unintended.
type warningEncoder interface{ onWarning(func(text string)) }

// Decoder appends values to columns. It is not safe for concurrent use.
type Decoder interface {
	// Decode appends a record value, or a line without its terminator, as one row. On failure it
	// appends nothing, and the error names the field.
	Decode(value []byte) error
	// Rows returns the number of rows since the last Flush.
	Rows() int
	// Flush returns the rows since the last Flush, without event times and positions. The batch is
	// valid until the next Decode.
	Flush() *columnar.Batch
}

// ChangeDecoder decodes a table's changelog. Flush marks deleted rows in Batch.Back, and
// the values that updates left out in Batch.Unchanged.
type ChangeDecoder interface {
	Decoder
	// DecodeRecord is like Decode for a keyed record; value is nil for a tombstone. It appends nothing
	// if the record identifies no row. Both append two rows for an update that changes the key.
	DecodeRecord(key, value []byte) error
}

// Unpacker is a Decoder whose input holds any number of rows in each value. A source passes the
// value to Unpack, and each row to Decode. The rows share the value's position.
type Unpacker interface {
	Decoder
	// Unpack returns the rows in a value. Each is valid until the next.
	Unpack(value []byte) (iter.Seq[[]byte], error)
}

// Nuller is implemented by decoders that can append an all-null row to represent a delete.
type Nuller interface {
	// DecodeNull appends a row of nulls.
	DecodeNull()
}

// Warner is implemented by decoders that detect valid but probably unintended input.
type Warner interface {
	// Warning describes anything suspicious in the rows so far, or returns "".
	Warning() string
}

// Warning returns d's warning, or "" if d is not a Warner.
func Warning(d Decoder) string {
	if w, ok := d.(Warner); ok {
		return w.Warning()
	}
	return ""
}

// Framed is a simpler alternative to Framer for formats whose rows consist of whole lines.
type Framed interface {
	// TakesHeader reports whether the first line of a file names the columns.
	TakesHeader() bool
	// Header receives that line before the first Decode of each file, even when reading resumes in the middle.
	Header(line []byte) error
	// GoesOn reports whether the row continues after line, which has no terminator. open is the result
	// for the previous line, or false for a row's first. Each line is passed once, so a multi-line row
	// costs linear time.
	GoesOn(open bool, line []byte) bool
}

// Encoder turns rows into bytes. It is not safe for concurrent use.
type Encoder interface {
	// Encode appends the bytes of one row (a physical index into b) to dst, without
	// a line end. On an error dst is returned as it was.
	Encode(dst []byte, b *columnar.Batch, row int32) ([]byte, error)
	// Header returns a file's first line, such as the CSV column names, or nil.
	Header() []byte
}

var registry struct {
	sync.RWMutex
	formats map[string]*Format
}

// Register adds a format. It panics if the name is empty, reserved for a built-in, or taken by another format of the program.
func Register(f *Format) {
	registry.Lock()
	defer registry.Unlock()
	if registry.formats == nil {
		registry.formats = map[string]*Format{}
	}
	if f.Name == "" || !naming.Add(registry.formats, naming.Format, f.Name, f) {
		panic(fmt.Sprintf("codec: format %q is registered twice or has no name", f.Name))
	}
}

// Lookup finds a format.
func Lookup(name string) (*Format, bool) {
	registry.RLock()
	defer registry.RUnlock()
	f, ok := registry.formats[name]
	return f, ok
}

// List returns all formats, sorted by name.
func List() []*Format {
	registry.RLock()
	defer registry.RUnlock()
	return slices.SortedFunc(maps.Values(registry.formats), func(a, b *Format) int { return cmp.Compare(a.Name, b.Name) })
}
