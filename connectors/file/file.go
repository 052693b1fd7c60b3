// Package file implements the `file` source and sink, which read and write rows in text files.
//
// A source position is the offset of the next row plus the file's identity. The sink is staged: it
// writes an epoch's rows to a side file, and copies them to the output once the epoch has committed.
package file

import (
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/spec"
)

func init() {
	connectors.RegisterSource(SourceSpec)
	connectors.RegisterSink(SinkSpec)
}

// formats lists the line-oriented formats.
var formats = []string{"lines", "json", "jsonl", "csv"}

// readFormats lists the source's formats.
var readFormats = append(slices.Clone(formats), "debezium")

// SourceSpec declares the source.
var SourceSpec = &connectors.SourceSpec{
	Name:    "file",
	Summary: "Reads the lines of files.",
	Doc: `` + "`path`" + ` is a file, or a pattern such as ` + "`logs/*.log`" + ` whose files are read in parallel, each in order. A relative path is
relative to the directory in which the command runs, and ` + "`~/`" + ` is the user's home. A pattern finds regular files, and reads a link as the
file that it points to: anyone who can create links in the directory controls what is read.

A file is read to its current end, and the next run resumes there. With ` + "`follow: true`" + ` reading continues as the
file grows, and never ends; a pattern's new files are found within seconds. Line ends are LF, CR LF, or CR in a file that has no LF; a last
line without an end is a row unless the file is followed.

A file is identified by its content, not by its name, so log rotation loses and repeats nothing, while the pipeline runs and between two runs:
first the rest of the old file is read, where it was renamed, copied or compressed in its directory, then the new one, even if a pattern matches
both. Reading also resumes if a file was moved and the path changed with it. If the old file cannot be found, a warning names
it. When a followed file is replaced, its last line needs no end, and anything written to it more than a second after the new file starts
is not read.

With ` + "`table`" + ` the file holds a table, such as the names of countries. It is read again, whole, when it changes while the pipeline runs:
missing rows are deleted, and unchanged rows have no effect. To keep a half-written file from deleting the rows it
still lacks, it is read when it has been unchanged for a second; one that is missing, has no text or cannot be read leaves the table as it was,
with a warning. To empty the table, write only the header, or ` + "`[]`" + ` in JSON. All files
of a pattern are one table. A pipeline that ends by itself reads the files once, as they are. With ` + "`follow: true`" + `, or a format of
changes, the file is a list of changes instead, to which new ones are added.

Text is UTF-8 or UTF-16, or what ` + "`encoding`" + ` says; a byte order mark in the file takes precedence. Files compressed with gzip, zstd or bzip2 are
decompressed; resuming one decompresses it from the start. A pipe is read once: ` + "`zcat a.gz | millrace run p.yaml`" + ` with ` + "`file: /dev/stdin`" + `.`,
	Fields: []spec.Field{
		{Name: "path", Type: spec.String, Primary: true, Required: true, Doc: "the file, or a pattern with * ? [ ]"},
		{Name: "follow", Type: spec.Boolean, Doc: "keep reading as the file grows"},
		{Name: "max_line", Type: spec.Size, Default: "1MiB", Min: "1", Max: "64MiB", Doc: "a longer row is an error row"},
		{Name: "encoding", Type: spec.String, Doc: "the encoding of text that is neither UTF-8 nor UTF-16 with a mark, by its WHATWG name, such as windows-1252"},
	},
	Formats: readFormats,
	Default: "lines",
	Record:  recordParts,
	Example: "log: {file: /var/log/auth.log, format: lines}",
	Plan:    planSource,
}

// SinkSpec declares the sink.
var SinkSpec = &connectors.SinkSpec{
	Name:    "file",
	Summary: "Writes rows to a file, exactly once.",
	Doc: `Rows are appended to ` + "`path`" + `, which is created if need be. Whatever the file held when the pipeline first ran stays.
The file gets only committed rows. Until then they wait beside it in the directory ` + "`.NAME.millrace`" + `, from which a restart
completes the file: do not remove that directory after a crash. Workers that take over from each other must share both.

The file may be moved or deleted at any time, by log rotation for instance: the next rows begin a new one. Another file in its place
is never truncated; new rows are appended to it, with a warning. A CSV file whose header names other columns is refused: after a
change of columns, move it away.`,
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
	f, err := lookup(in.Format, in.Config)
	if err != nil {
		return nil, err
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
	encoding, err := declaredEncoding(in.Config)
	if err != nil {
		return nil, err
	}
	o := sourceOptions{
		name: in.Name, path: in.Config.Get("path").Text, follow: in.Config.Get("follow").Bool,
		maxLine: int(in.Config.Get("max_line").Int), encoding: encoding,
	}
	whole := in.Table && !in.History && !o.follow && !changes
	return &connectors.SourcePlan{
		Schema: schema, Bounded: !o.follow, SplitsEvery: discoverInterval, Rereads: !whole, Whole: whole, Changes: changes,
		New: func(env connectors.Env, want []string) (connectors.Source, error) {
			o := o
			o.decoder = func() (codec.Decoder, error) { return f.Decoder(schema, want, in.Key, in.Format.Config) }
			if whole {
				return newTableSource(o, env)
			}
			return newSource(o, env)
		},
	}, nil
}

func planSink(in connectors.SinkInput) (*connectors.SinkPlan, error) {
	f, err := lookup(in.Format, in.Config)
	if err != nil {
		return nil, err
	}
	newEncoder, err := f.Encoders(in.Schema, in.Format.Config)
	if err != nil {
		return nil, err
	}
	return &connectors.SinkPlan{
		Guarantee: connectors.ExactlyOnce, Target: filepath.Clean(in.Config.Get("path").Text),
		Staged: func(env connectors.Env) (connectors.StagedSink, error) {
			return newSink(in.Config.Get("path").Text, env, func() (codec.Encoder, error) { return newEncoder(env.Logger) })
		},
	}, nil
}

func lookup(f connectors.Format, cfg spec.Config) (*codec.Format, error) {
	found, ok := codec.Lookup(f.Name)
	if !ok {
		return nil, spec.Errorf(cfg.Pos, "unknown-format", "unknown format %q", f.Name)
	}
	return found, nil
}
