package parquet

import (
	_ "embed"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() { codec.Register(naming.Builtin(Format)) }

//go:embed parquet.md
var doc string

var (
	zoneField = spec.Field{Name: "zone", Type: spec.Zone, Example: "Europe/Berlin",
		Doc: "the time zone of dates and times without one; defaults to the pipeline's"}
	compressionField = spec.Field{Name: "compression", Type: spec.Enum, Values: []string{"snappy", "zstd", "gzip", "none"}, Default: "snappy",
		Doc: "how a sink compresses pages"}
)

// Format declares the format.
var Format = &codec.Format{
	Name:      "parquet",
	Summary:   "Apache Parquet files.",
	Doc:       doc,
	Fields:    []spec.Field{zoneField, fit.TimeFormat, compressionField},
	Kinds:     codec.Container,
	Magic:     magic,
	Extension: ".parquet",
	Schema: func(declared *columnar.Schema, cfg spec.Config) (*columnar.Schema, error) {
		if declared == nil || len(declared.Columns) == 0 {
			e := spec.Errorf(cfg.Pos, "schema-missing", "format parquet needs a schema")
			e.Hint = "add schema: {column: type, …}; `millrace create FILE` writes it"
			return nil, e
		}
		return declared, nil
	},
	OpenFile:      newReader,
	DescribeFile:  describeFile,
	PrintFile:     printFile,
	NewFileWriter: newWriter,
}
