package file

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/textform"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// probeBytes is how far a file of JSON is searched for the column.
const probeBytes = 64 << 10

// oneColumn decodes a source without `format` whose schema is one string. That can name a column of the format
// in the path's extension, or the whole line, which pipelines rely on. So the head of each file decides.
type oneColumn struct {
	codec.Decoder // of lines, until Head has found the column
	codec.Framer

	format  *codec.Format
	schema  *columnar.Schema
	want    []string
	warning string
}

// orOneColumn returns d, or a oneColumn around it if the source needs that.
func orOneColumn(d codec.Decoder, in connectors.SourceInput, want []string) codec.Decoder {
	if !in.Format.Default || in.Format.Name != "lines" || in.Schema == nil || len(in.Schema.Columns) != 1 || in.Schema.Columns[0].Name == "line" {
		return d
	}
	format, ok := codec.Lookup(textform.ExtensionOf(in.Config.Get("path").Text).Format)
	if !ok || format.Name == "lines" {
		return d
	}
	return &oneColumn{Decoder: d, Framer: codec.FramerOf(d), format: format, schema: in.Schema, want: want}
}

// Head implements codec.Framer.
func (o *oneColumn) Head(text []byte, whole bool) (n int, ok bool, err error) {
	if len(bytes.TrimSpace(text)) == 0 || !whole && len(text) < probeBytes && bytes.IndexByte(text, '\n') < 0 {
		return 0, false, nil
	}
	config := spec.Config{Values: map[string]spec.Value{}}
	for _, f := range o.format.Fields {
		config.Values[f.Name] = spec.Value{Text: f.Default, Bool: f.Default == "true"}
	}
	d, err := o.format.Decoder(o.schema, o.want, nil, config)
	if err != nil {
		return 0, false, err
	}
	column := o.schema.Columns[0]
	n, ok, err = codec.FramerOf(d).Head(text, true)
	if err != nil || !ok || o.format.Name != "csv" && !hasKey(text, column) {
		o.warning = fmt.Sprintf("the file does not begin with a column %s, so that holds whole lines; set format: lines or format: %s", column.Name, o.format.Name)
		return 0, true, nil
	}
	o.Decoder, o.Framer = d, codec.FramerOf(d)
	return n, true, nil
}

// Warning implements codec.Warner.
func (o *oneColumn) Warning() string { return o.warning }

// hasKey reports whether the beginning of JSON has a member with the column's name.
func hasKey(text []byte, c columnar.Column) bool {
	key := regexp.MustCompile(regexp.QuoteMeta(strconv.Quote(c.Name)) + `\s*:\s*["n]`)
	return c.Path() != nil || key.Match(text[:min(len(text), probeBytes)])
}
