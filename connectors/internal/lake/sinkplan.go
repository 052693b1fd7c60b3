package lake

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// SinkFormats are the kinds of format that a sink of objects takes.
const SinkFormats = codec.Text | codec.Container

// SinkFields declares the options that PlanSink reads.
var SinkFields = []spec.Field{
	{Name: "partition_by", Type: spec.ExprMap, Example: `{day: 'format_time(at, "2006-01-02")'}`,
		Doc: "folders such as `day=2026-01-31`, by name: each is a string, int64, date or bool"},
	RollField("when the rows that wait are written, as one file in each of their folders"),
	{Name: "writers", Type: spec.Int, Default: "1", Min: "1", Max: "64", Doc: "how many series of files are written at the same time; rows with the same `key` stay in one"},
	connectors.MaxBacklogField,
}

// RollField declares the option that says when a delivery of files begins.
func RollField(doc string) spec.Field {
	return spec.Field{Name: "roll", Type: spec.Mapping, Scalar: "every", Doc: doc, Fields: []spec.Field{
		{Name: "size", Type: spec.Size, Default: "128MiB", Min: "1KiB", Max: "1GiB", Doc: "once this much waits, before compression"},
		{Name: "every", Type: spec.Duration, Default: "5m", Min: "100ms", Max: "24h", Doc: "once the oldest row has waited for this long"},
	}}
}

type newWriter func(io.Writer) (codec.FileWriter, error)

type sinkPlan struct {
	partitions []partition
	schema     *columnar.Schema // of the objects
	kept       []int            // their columns among those of the rows
	extension  string
	writers    func(*slog.Logger) newWriter
}

// PlanSink plans a sink of objects. place names its folder, and open contacts nothing.
func PlanSink(in connectors.SinkInput, place string, open func(connectors.Env) (Target, error)) (_ *connectors.SinkPlan, err error) {
	p := &sinkPlan{}
	if p.partitions, err = planPartitions(in.Config.Get("partition_by").Map, in.Schema); err != nil {
		return nil, err
	}
	if err := p.planColumns(in); err != nil {
		return nil, err
	}
	if err := p.planFormat(in); err != nil {
		return nil, err
	}
	roll, backlog := in.Config.Get("roll").Sub, in.Config.Get(connectors.MaxBacklogField.Name)
	outbox := &connectors.OutboxPlan{
		Writers: int(in.Config.Get("writers").Int), MaxBytes: roll.Get("size").Int, Every: roll.Get("every").Duration,
		MaxBacklog: backlog.Int, Layout: p.layout(in.Format),
		EarlierResults: func(ctx context.Context, env connectors.Env) (*connectors.EarlierResults, error) {
			return p.earlierResults(ctx, env, place, open)
		},
		New: func(env connectors.Env) (connectors.OutboxSink, error) {
			target, err := open(env)
			if err != nil {
				return nil, err
			}
			return &sink{sinkPlan: p, target: target, newWriter: p.writers(env.Logger)}, nil
		},
	}
	if len(p.partitions) > 0 {
		name := "folder"
		for in.Schema.Find(name) != nil {
			name += "_"
		}
		outbox.Extra = []columnar.Column{{Name: name, Type: columnar.Type{Kind: columnar.String}}}
		outbox.NewExtender = func() (connectors.Extender, error) { return newFolderNamer(p.partitions), nil }
	}
	return &connectors.SinkPlan{Guarantee: connectors.ExactlyOnce, Target: place, Outbox: outbox,
		Condition: "unless a file is moved or compacted while its delivery can still be repeated"}, nil
}

// planColumns leaves out the columns that are in the folders' names, as readers of Hive's layout expect.
func (p *sinkPlan) planColumns(in connectors.SinkInput) (err error) {
	var columns []columnar.Column
	for i, c := range in.Schema.Columns {
		if !slices.ContainsFunc(p.partitions, func(by partition) bool { return by.name == c.Name }) {
			p.kept, columns = append(p.kept, i), append(columns, c)
		}
	}
	if len(columns) == 0 {
		return spec.Errorf(in.Config.Get("partition_by").Pos, "range", "partition_by takes every column, and leaves none for the files")
	}
	p.schema, err = columnar.NewSchema(columns...)
	return err
}

func (p *sinkPlan) planFormat(in connectors.SinkInput) error {
	f, err := LookupFormat(in.Format, in.Config)
	if err != nil {
		return err
	}
	p.extension = cmp.Or(f.Extension, "."+strings.Replace(f.Name, "lines", "txt", 1))
	if f.Writes(codec.Container) {
		create := func(w io.Writer) (codec.FileWriter, error) { return f.NewFileWriter(w, p.schema, in.Format.Config) }
		p.writers = func(*slog.Logger) newWriter { return create }
		_, err := create(io.Discard)
		return err
	}
	newEncoder, err := f.Encoders(p.schema, in.Format.Config)
	p.writers = func(logger *slog.Logger) newWriter {
		return func(w io.Writer) (codec.FileWriter, error) {
			e, err := newEncoder(logger)
			if err != nil {
				return nil, err
			}
			return newTextWriter(w, e), nil
		}
	}
	return err
}

// layout describes what decides the objects of a delivery. Each row has its folder already, so the
// expressions do not.
func (p *sinkPlan) layout(f connectors.Format) string {
	text := f.Name
	for _, name := range slices.Sorted(maps.Keys(f.Config.Values)) {
		if v := f.Config.Values[name]; v.Set {
			text += fmt.Sprintf(" %s=%q", name, v.Text)
		}
	}
	for _, by := range p.partitions {
		text += " /" + by.name
	}
	return text
}

// textWriter writes a row on each line.
type textWriter struct {
	w       io.Writer
	encoder codec.Encoder
	text    []byte
}

func newTextWriter(w io.Writer, e codec.Encoder) *textWriter {
	t := &textWriter{w: w, encoder: e}
	if header := e.Header(); header != nil {
		t.text = append(append(t.text, header...), '\n')
	}
	return t
}

func (t *textWriter) Write(b *columnar.Batch, rowError func(row int32, err error)) (err error) {
	for row := range b.Selected() {
		if t.text, err = t.encoder.Encode(t.text, b, row); err != nil {
			rowError(row, err)
		} else {
			t.text = append(t.text, '\n')
		}
	}
	_, err = t.w.Write(t.text)
	t.text = t.text[:0]
	return err
}

func (*textWriter) Close() error { return nil }
