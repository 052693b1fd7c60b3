package file

import (
	"context"
	_ "embed"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/connectors/internal/textform"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/text/glob"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() {
	connectors.RegisterSource(naming.Builtin(SourceSpec))
	connectors.RegisterSink(naming.Builtin(sinkSpec))
}

// formats lists the line-oriented formats.
var formats = []string{"lines", "json", "jsonl", "csv"}

// readFormats lists the source's formats.
var readFormats = append(slices.Clone(formats), "debezium")

//go:embed source.md
var sourceDoc string

// SourceSpec declares the source.
var SourceSpec = &connectors.SourceSpec{
	Name:    "file",
	Summary: "Reads files of text, Parquet or Avro.",
	Doc:     sourceDoc,
	Fields: []spec.Field{
		{Name: "path", Type: spec.String, Primary: true, Required: true, Doc: "the file, or a pattern with * ** ? [ ]"},
		{Name: "follow", Type: spec.Boolean, Doc: "keep reading as the file grows"},
		textform.MaxLineField,
		textform.EncodingField,
	},
	Formats:     readFormats,
	FormatKinds: codec.Container,
	Default:     "lines",
	FormatFor:   formatFor,
	Record:      recordParts,
	Example:     "log: {file: /var/log/auth.log, format: lines}",
	Plan:        planSource,
	Describer:   &connectors.Describer{Describe: describeContainers},
}

// formatFor returns the format that the extension names, unless the source can be read as lines; see oneColumn.
func formatFor(cfg spec.Config, declared *columnar.Schema) string {
	named := textform.ExtensionOf(cfg.Values["path"].Text).Format
	if f, ok := codec.Lookup(named); ok && f.Reads(codec.Container) && declared != nil {
		return named
	}
	lines, _ := codec.Lookup("lines")
	if _, err := lines.Schema(declared, spec.Config{}); err == nil {
		return ""
	}
	return named
}

// describeContainers takes a path in place of a URL. It returns nil for text, whose columns must be guessed.
func describeContainers(ctx context.Context, env connectors.Env, path, _ string) (*connectors.Description, error) {
	return lake.Local{Dir: env.Dir}.Describe(ctx, path)
}

//go:embed sink.md
var sinkDoc string

// sinkSpec declares the sink.
var sinkSpec = &connectors.SinkSpec{
	Name:    "file",
	Summary: "Writes rows to a file, exactly once.",
	Doc:     sinkDoc,
	Fields: []spec.Field{
		{Name: "path", Type: spec.String, Primary: true, Required: true, Doc: "the file"},
	},
	Formats: formats,
	Default: "json",
	Example: "kept: {from: totals, file: totals.jsonl}",
	Plan:    planSink,
}

// discoverInterval is how often a pattern is checked for new files.
const discoverInterval = 2 * time.Second

func planSource(in connectors.SourceInput) (*connectors.SourcePlan, error) {
	f, err := lake.LookupFormat(in.Format, in.Config)
	if err != nil {
		return nil, err
	}
	if f.Reads(codec.Container) {
		return planContainers(in)
	}
	schema, err := f.Schema(in.Schema, in.Format.Config)
	if err != nil {
		return nil, err
	}
	d, err := f.Decoder(schema, nil, in.Key, in.Format.Config)
	if err != nil {
		return nil, err
	}
	_, changes := d.(codec.ChangeDecoder)
	encoding, err := textform.DeclaredEncoding(in.Config)
	if err != nil {
		return nil, err
	}
	o := sourceOptions{
		isJSON: f.Name == "json" || f.Name == "jsonl", name: in.Name, path: in.Config.Get("path").Text, follow: in.Config.Get("follow").Bool,
		maxLine: int(in.Config.Get("max_line").Int), encoding: encoding,
	}
	whole := in.Table && !in.History && !o.follow && !changes
	return &connectors.SourcePlan{
		Schema: schema, Bounded: !o.follow, SplitsEvery: discoverInterval, Rereads: !whole, Whole: whole, Changes: changes,
		New: func(env connectors.Env, want []string) (connectors.Source, error) {
			o := o
			o.decoder = func() (codec.Decoder, error) {
				d, err := f.Decoder(schema, want, in.Key, in.Format.Config)
				return orOneColumn(d, in, want), err
			}
			o.folderColumns = func(path string) *lake.TextFolders {
				return lake.NewTextFolders(in, f, schema, want, filepath.ToSlash(path))
			}
			if whole {
				return newTableSource(o, env)
			}
			return newSource(o, env)
		},
	}, nil
}

// planContainers reads files that are written once, as the objects of a store are.
func planContainers(in connectors.SourceInput) (*connectors.SourcePlan, error) {
	return lake.PlanSource(in, lake.SourceOptions{Readers: 1, Every: discoverInterval, Settle: quietPeriod,
		Open: func(env connectors.Env) (lake.Store, *glob.Pattern, error) {
			files := lake.Local{Dir: env.Dir}
			pattern, err := files.Pattern(in.Config.Get("path").Text)
			return files, pattern, err
		}})
}
