package codec

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/millrace/millrace/operators/columnar"
)

// The answers of a Registry that are neither ErrTransient nor a *SetupError.
var (
	// ErrNoSchema: the registry itself says that it has no such ID.
	ErrNoSchema = errors.New("the registry has no such schema")
	// ErrNoSubject: it has no such subject, or no such version of it.
	ErrNoSubject = errors.New("the registry has no such subject or version")
)

// Latest stands for the highest version of a subject.
const Latest = -1

// Registry is a client of a Confluent-compatible schema registry. It is safe for concurrent use, and
// remembers what cannot change.
type Registry interface {
	Schema(ctx context.Context, id SchemaID) (*Schema, error)
	Version(ctx context.Context, subject string, version int) (*Schema, error)
	// Versions returns all versions of a subject, oldest first.
	Versions(ctx context.Context, subject string) ([]*Schema, error)
	// Register adds a version, or returns the one that is equal. A refusal is a *SetupError.
	Register(ctx context.Context, subject, schemaType, text string) (*Schema, error)
	// Compatible returns the error that Register would, and changes nothing.
	Compatible(ctx context.Context, subject, schemaType, text string) error
}

// Schema is a registered schema. It must not be modified.
type Schema struct {
	ID      int32
	Subject string // "" if it was found by its ID
	Version int
	Type    string // AVRO, PROTOBUF or JSON
	Text    string
	// Imports holds the text of each schema that this one refers to, also indirectly, by the reference's name.
	Imports map[string]string
}

// SchemaID names the schema of a message, by number or else by GUID.
type SchemaID struct {
	Number int32
	GUID   [16]byte
	// Subject, if not "", is the subject of the message. A registry with contexts needs it, because each context numbers
	// its own schemas. The schema need not be a version of it. Unframe leaves it empty.
	Subject string
}

func (id SchemaID) String() string {
	if g := id.GUID; g != [16]byte{} {
		return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
	}
	return fmt.Sprint(id.Number)
}

// The headers that name a schema if the key or value has no prefix.
const (
	KeySchemaHeader   = "__key_schema_id"
	ValueSchemaHeader = "__value_schema_id"
)

// ErrNotFramed is the error of Unframe.
var ErrNotFramed = errors.New("it names no schema of a registry: neither a zero byte and an ID in front, nor a header")

// Unframe splits a key or value into the ID of its schema and the payload. header is its schema header,
// or nil. If that names the schema, tail is what follows the ID there: Protobuf's message indexes, which
// otherwise begin the payload.
//
//	0, ID (4 bytes, big-endian)   or   1, GUID (16 bytes)
func Unframe(data, header []byte) (id SchemaID, tail, payload []byte, err error) {
	frame := data
	if header != nil {
		frame = header
	}
	switch {
	case len(frame) >= 5 && frame[0] == 0:
		id.Number, frame = int32(binary.BigEndian.Uint32(frame[1:])), frame[5:]
	case len(frame) >= 17 && frame[0] == 1:
		id.GUID, frame = [16]byte(frame[1:]), frame[17:]
	default:
		return id, nil, nil, ErrNotFramed
	}
	if header != nil {
		return id, frame, data, nil
	}
	return id, nil, frame, nil
}

// AppendFrame appends the prefix that names a schema.
func AppendFrame(dst []byte, id int32) []byte {
	return binary.BigEndian.AppendUint32(append(dst, 0), uint32(id))
}

// Subject returns the subject that Confluent's serializers use for the env's keys or values.
func (e Env) Subject() string {
	if e.Key {
		return e.Topic + "-key"
	}
	return e.Topic + "-value"
}

// Translator converts between the payloads of one registered schema and JSON, where no columns are
// declared: in produce, consume, create and the console. A payload of Protobuf begins with its message
// indexes. It is not safe for concurrent use.
type Translator interface {
	// AppendJSON appends a payload as one line of plain JSON: unions without wrappers, times in RFC 3339.
	AppendJSON(dst, payload []byte) ([]byte, error)
	// AppendPayload is the inverse of AppendJSON.
	AppendPayload(dst, json []byte) ([]byte, error)
	// Columns returns the declaration that reads a payload like sample, which may be nil.
	Columns(sample []byte) (*columnar.Schema, error)
}

// TypeColumn is the member that holds the full name of an Avro record or a Protobuf message, unless that has
// such a field.
const TypeColumn = "__type"

// TypeNamer is a Translator whose payloads have named types.
type TypeNamer interface {
	// TypeName returns the TypeColumn of a payload's row, or "" if it has none.
	TypeName(payload []byte) string
}

// Language is a type of registered schema.
type Language struct {
	Type          string // as in Schema.Type
	Format        string // the name of its Format
	NewTranslator func(*Schema) (Translator, error)
	// NewConverter, if set, returns a Converter on behalf of a format. Opening it fails if no version of the
	// subject has one of the columns, in the message or in the row of a change event.
	NewConverter func(format string, columns *columnar.Schema) (Converter, error)
}

// Converter rewrites the messages of a Language as Kafka Connect's JSON converter would have written them,
// with their schemas. It is not safe for concurrent use.
type Converter interface {
	Opener
	// Convert returns the value, or with Env.Key the key. It is valid until the next call. Errors are as in
	// MessageDecoder.
	Convert(ctx context.Context, m *Message) ([]byte, error)
}

var languages sync.Map // of *Language, by Type

// RegisterLanguage adds a Language, or replaces that of the same Type.
func RegisterLanguage(l *Language) { languages.Store(l.Type, l) }

// LanguageOf returns the Language of a schema.
func LanguageOf(s *Schema) (*Language, error) {
	if l, ok := languages.Load(s.Type); ok {
		return l.(*Language), nil
	}
	return nil, fmt.Errorf("schema %d has the type %s, which this program cannot read", s.ID, s.Type)
}
