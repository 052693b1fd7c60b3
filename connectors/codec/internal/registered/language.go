// Package registered holds what the formats of a schema registry share: their options, the framing, the
// look-up of each record's schema, the check at a source's start, and a sink's registration.
//
// A format supplies a Language, which knows schemas and payloads and nothing of the registry.
package registered

import (
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/schemas/schemafile"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Language is a type of schema with its encoding.
type Language struct {
	Name         string // of the format
	Type         string // as in codec.Schema
	Summary, Doc string
	// Fields are the options beyond the shared ones, or in place of a shared one with the same name. An option's zero Value
	// must mean its default, since a topic's key_format passes only some.
	Fields []spec.Field

	// NewReader and NewWriter check the options and columns, and touch neither network nor files.
	NewReader     func(schema *columnar.Schema, want []string, cfg spec.Config) (Reader, error)
	NewWriter     func(schema *columnar.Schema, cfg spec.Config) (Writer, error)
	NewTranslator func(*codec.Schema) (codec.Translator, error)
	NewConverter  func(format string, columns *columnar.Schema) (codec.Converter, error) // may be nil
	// Load, if set, reads the option `file` along with its imports.
	Load func(path string) (*codec.Schema, error)
}

// Reader decodes the payloads of any number of schemas into the same columns. It may be a codec.Warner.
type Reader interface {
	// Plan prepares for the payloads of a schema. pinned is the option `version` or `file`, or nil; its
	// defaults and aliases apply. An error fails each record of the schema.
	Plan(writer, pinned *codec.Schema) (Decode, error)
	// Faults returns, for each declared column that s cannot give, the reason: NoField, or a predicate such
	// as "is a string, which is no int64".
	Faults(s *codec.Schema) (map[string]string, error)

	Rows() int
	Flush() *columnar.Batch
	codec.Nuller
}

// Follower is a Reader that reads a schema in the light of its subject's other versions.
type Follower interface {
	// Follow passes the versions, oldest first. When the subject changes, it is called again, and all schemas
	// are planned again.
	Follow(versions []*codec.Schema)
}

// NoField is the fault of a column that a schema lacks.
const NoField = "is missing"

// Decode appends one row, or nothing if it fails. tail is as codec.Unframe returns it. With the option
// `file` there is no framing at all, and the schema's ID is 0.
type Decode func(tail, payload []byte) error

// Writer encodes rows.
type Writer interface {
	// Derive returns the schema that a sink registers. name is an identifier for its top type, and earlier
	// holds the subject's versions in this language, oldest first.
	Derive(name string, earlier []*codec.Schema) (text string, err error)
	// Plan prepares to write in a schema, or explains why the columns do not suit it.
	Plan(s *codec.Schema) (Encode, error)
}

// Encode appends a row's payload. After an error, the result is ignored.
type Encode func(dst []byte, b *columnar.Batch, row int32) ([]byte, error)

// Format returns the language's format, for messages.
func (l *Language) Format() *codec.Format {
	shared := slices.DeleteFunc(slices.Clone(fields), func(f spec.Field) bool {
		return slices.ContainsFunc(l.Fields, func(own spec.Field) bool { return own.Name == f.Name })
	})
	return &codec.Format{
		Name: l.Name, Summary: l.Summary, Doc: l.Doc, Kinds: codec.Messages,
		Fields: slices.Concat(shared, l.Fields),
		Schema: l.needSchema, NewDecoder: l.newDecoder, NewEncoder: l.newEncoder,
	}
}

// Register registers the language and its format f.
func (l *Language) Register(f *codec.Format) {
	codec.Register(naming.Builtin(f))
	codec.RegisterLanguage(&codec.Language{Type: l.Type, Format: l.Name, NewTranslator: l.NewTranslator, NewConverter: l.NewConverter})
}

func (l *Language) needSchema(declared *columnar.Schema, cfg spec.Config) (*columnar.Schema, error) {
	if declared == nil || len(declared.Columns) == 0 {
		e := spec.Errorf(cfg.Pos, "schema-missing", "format %s needs a schema", l.Name)
		e.Hint = "add schema: {column: type, …}, or let `millrace create` write it"
		return nil, e
	}
	return declared, nil
}

// load reads a schema from a file.
func (l *Language) load(path string) (*codec.Schema, error) {
	if l.Load != nil {
		return l.Load(path)
	}
	text, err := schemafile.Read(path)
	return &codec.Schema{Type: l.Type, Text: text}, err
}

// own returns the versions that are in this language.
func (l *Language) own(versions []*codec.Schema) []*codec.Schema {
	return slices.DeleteFunc(slices.Clone(versions), func(s *codec.Schema) bool { return s.Type != l.Type })
}

// formatOf names the format that reads a schema.
func formatOf(s *codec.Schema) string {
	if l, err := codec.LanguageOf(s); err == nil {
		return l.Format
	}
	return s.Type
}
