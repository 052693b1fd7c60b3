// Package jsonschema registers the format json_schema: JSON in the framing of a Confluent-compatible
// registry. The format json reads and writes the payloads; this package compares columns with schemas,
// derives schemas, and validates what is written in a schema that someone else has declared.
package jsonschema

import (
	_ "embed"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/operators/spec"
)

const schemaType = "JSON"

//go:embed jsonschema.md
var doc string

// plain is the format of the payloads.
var plain, _ = codec.Lookup("json")

var language = &registered.Language{
	Name: "json_schema", Type: schemaType, Doc: doc,
	Summary:   "JSON objects whose JSON Schema is in a schema registry.",
	Fields:    slices.DeleteFunc(slices.Clone(plain.Fields), func(f spec.Field) bool { return f.Name != "time_format" }),
	NewReader: newReader, NewWriter: newWriter, NewTranslator: newTranslator,
}

func init() { language.Register(language.Format()) }
