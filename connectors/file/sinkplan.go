package file

import (
	"cmp"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/connectors/internal/textform"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// foreignExtensions are those of formats that no sink writes.
var foreignExtensions = []string{".orc", ".arrow", ".feather", ".xlsx", ".xls", ".xml", ".sqlite", ".zip", ".xz", ".lz4"}

// sinkPlan is what a sink's options and the extension of its path ask for.
type sinkPlan struct {
	stated string     // the path as the pipeline file has it
	given  *rowFormat // the option `format`, or its default
	// named is the format of the extension, if it replaces the default. Only the state can tell whether it applies.
	named       *rowFormat
	compression *textform.Compression // of a new file; nil for none
	columns     []string              // the names at the top of a row
	warnings    spec.Errors
}

// rowFormat is a format with its options, for the sink's columns.
type rowFormat struct {
	name       string
	header     []byte // the first line of an output, with its line end; empty if the format has none
	newEncoder func(*slog.Logger) (codec.Encoder, error)
}

func planSink(in connectors.SinkInput) (_ *connectors.SinkPlan, err error) {
	path := in.Config.Get("path")
	p, extension := &sinkPlan{stated: path.Text}, textform.ExtensionOf(path.Text)
	if p.given, err = newRowFormat(in.Format, in.Config, in.Schema); err != nil {
		return nil, err
	}
	for _, e := range in.Schema.Entries() {
		p.columns = append(p.columns, e.Name)
	}
	switch c := extension.Compression; {
	case c != nil && c.NewCompressor == nil:
		p.warn(path, "name it .gz or .zst", "%s is not compressed, because the sink cannot write %s", path.Text, c.Name)
	default:
		p.compression = c
	}
	switch {
	case !in.Format.Default:
	case extension.Format == "csv":
		if p.named, err = newRowFormat(delimited(extension), in.Config, in.Schema); err != nil {
			return nil, err
		}
	case extension.Format != "" && extension.Format != "json":
		p.warn(path, fmt.Sprintf("use the sink directory with format: %s, or set format: json", extension.Format),
			"%s gets JSON Lines, because the sink file cannot write %s", path.Text, extension.Format)
	case slices.Contains(foreignExtensions, extension.Text):
		p.warn(path, "name it .csv or .jsonl, or use the sink directory for Parquet and Avro",
			"%s gets JSON Lines, because the sink file cannot write %s", path.Text, extension.Text[1:])
	}
	return &connectors.SinkPlan{
		Guarantee: connectors.ExactlyOnce, Target: filepath.Clean(path.Text), Format: cmp.Or(p.named, p.given).name, Warnings: p.warnings,
		Staged: func(env connectors.Env) (connectors.StagedSink, error) { return newSink(p, env) },
	}, nil
}

func (p *sinkPlan) warn(path spec.Value, hint, format string, args ...any) {
	w := spec.Errorf(path.Pos, "extension", format, args...)
	w.Hint, p.warnings = hint, append(p.warnings, w)
}

// delimited returns the format of a .csv or .tsv file.
func delimited(e textform.Extension) connectors.Format {
	delimiter := ","
	if e.Text == ".tsv" {
		delimiter = "\t"
	}
	return connectors.Format{Name: e.Format, Config: spec.Config{Values: map[string]spec.Value{"delimiter": {Text: delimiter}, "header": {Bool: true}}}}
}

func newRowFormat(format connectors.Format, cfg spec.Config, schema *columnar.Schema) (*rowFormat, error) {
	f, err := lake.LookupFormat(format, cfg)
	if err != nil {
		return nil, err
	}
	r := &rowFormat{name: f.Name}
	if r.newEncoder, err = f.Encoders(schema, format.Config); err != nil {
		return nil, err
	}
	e, err := r.newEncoder(nil)
	if err == nil && e.Header() != nil {
		r.header = append(slices.Clone(e.Header()), '\n')
	}
	return r, err
}
