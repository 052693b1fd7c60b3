// Package protobuf registers the format protobuf: Protocol Buffers in the framing of a
// Confluent-compatible registry, or bare with a .proto file.
//
// Reflection over dynamic messages costs over fifteen times as much as decoding JSON, so this package
// reads and writes the wire format itself. A scanner notes where the wanted fields of a message are, and
// one step for each column appends what it found. The steps are chosen once per writer's message.
package protobuf

import (
	_ "embed"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/internal/schemas/protoschema"
	"github.com/millrace/millrace/internal/schemas/schemafile"
	"github.com/millrace/millrace/operators/spec"
)

const schemaType = "PROTOBUF"

//go:embed protobuf.md
var doc string

var language = &registered.Language{
	Name: "protobuf", Type: schemaType, Doc: doc,
	Summary: "Protocol Buffers, with a schema registry or a .proto file.",
	Fields: []spec.Field{{
		Name: "message", Type: spec.String, Example: "shop.Order",
		Doc: "The name of the message. By default a source reads whichever message a record names, and otherwise the first of the file is meant.",
	}},
	NewReader: newReader, NewWriter: newWriter, NewTranslator: newTranslator, Load: load,
}

func init() { language.Register(language.Format()) }

// options are the format's options that concern this package.
type options struct {
	message string // "" if it is not set
	bare    bool   // the schema is a file, and payloads have no message indexes
}

func optionsOf(cfg spec.Config) options {
	return options{message: cfg.Values["message"].Text, bare: cfg.Values["file"].Text != ""}
}

// load reads a .proto file and the files that it imports.
func load(path string) (*codec.Schema, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	text, err := schemafile.Read(path)
	if err != nil {
		return nil, err
	}
	s := &codec.Schema{Type: schemaType, Text: text, Imports: map[string]string{}}
	_, err = protoschema.ParseWith(s.Text, func(name string) (string, error) {
		text, err := readImport(filepath.Dir(path), name)
		if err == nil {
			s.Imports[name] = text
		}
		return text, err
	})
	return s, err
}

// readImport looks for an import in dir and then in its parents, because a path such as
// shop/v1/common.proto starts at the root of a tree of files.
func readImport(dir, name string) (string, error) {
	for filepath.IsLocal(name) {
		text, err := schemafile.Read(filepath.Join(dir, name))
		if !errors.Is(err, fs.ErrNotExist) {
			return text, err
		}
		if dir == filepath.Dir(dir) {
			break
		}
		dir = filepath.Dir(dir)
	}
	return "", protoschema.ErrNoImport
}
