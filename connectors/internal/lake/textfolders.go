package lake

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

// countedRows is how many rows show the number of fields in CSV without a header.
const countedRows = 100

// TextFolders gives a local file of text the declared columns that its folders name, unless the file has them itself.
//
// Such a file can grow, so the values in its first rows say nothing about later ones. In CSV the header decides, or else
// the number of fields. In JSON each row decides.
type TextFolders struct {
	source  *source
	key     string
	named   []string // the declared columns among the folders
	columns *folderColumns
	fillers []filler // for JSON
}

// filler replaces the nulls of a column with its folder's value.
type filler struct {
	overruledFolder
	filled *columnar.Buffer
}

// NewTextFolders returns nil if no folder of the key can give a column. Complete and Warning accept that.
func NewTextFolders(in connectors.SourceInput, format *codec.Format, schema *columnar.Schema, want []string, key string) *TextFolders {
	var named []string
	for _, v := range folderValues(key) {
		i := schema.Index(v.name)
		if i < 0 || schema.Columns[i].Path() != nil {
			continue
		}
		// A change must name its key and its required columns itself.
		if format.Name != "debezium" || schema.Columns[i].Type.Nullable && !slices.Contains(in.Key, v.name) {
			named = append(named, v.name)
		}
	}
	if named == nil || !slices.Contains([]string{"csv", "json", "jsonl", "debezium"}, format.Name) {
		return nil
	}
	return &TextFolders{source: &source{sourcePlan: &sourcePlan{in: in, format: format, schema: schema}, want: want}, key: key, named: named}
}

// Decoder returns the decoder for a file that begins with head, or nil if it needs more text. whole means that
// there is no more.
func (t *TextFolders) Decoder(head []byte, whole bool) (codec.Decoder, error) {
	if t.source.format.Name != "csv" {
		return t.jsonDecoder()
	}
	has := t.inHeader
	if !t.source.in.Format.Config.Get("header").Bool {
		has = t.inFields
	}
	own, known, err := has(head, whole)
	if err != nil || !known {
		return nil, err
	}
	t.columns, err = t.source.folderColumns(t.key, len(t.key), func(c columnar.Column, _ bool) bool { return slices.Contains(own, c.Name) })
	if err != nil {
		return nil, err
	}
	return t.decoder(t.columns.inside.Columns, t.source.want)
}

// Complete adds the folders' values to a batch of the last Decoder. The result is valid until the next call.
func (t *TextFolders) Complete(b *columnar.Batch) *columnar.Batch {
	if t == nil || t.columns == nil {
		return b
	}
	b = t.columns.complete(b)
	for _, f := range t.fillers {
		b.Cols[f.column] = f.fill(b.Cols[f.column])
	}
	return b
}

// Warning adds the folders' warning to that of the rows.
func (t *TextFolders) Warning(rows string) string {
	if t == nil || t.columns == nil {
		return rows
	}
	return t.columns.warningWith(rows)
}

// jsonDecoder returns a decoder whose rows can lack the folders' columns.
func (t *TextFolders) jsonDecoder() (_ codec.Decoder, err error) {
	s := t.source
	if t.columns, err = s.folderColumns(t.key, len(t.key), func(columnar.Column, bool) bool { return true }); err != nil {
		return nil, err
	}
	columns := slices.Clone(s.schema.Columns)
	for _, name := range t.named {
		c := &columns[s.schema.Index(name)]
		c.Type.Nullable = c.Type.Nullable || !s.uses(name)
	}
	t.fillers = nil
	for _, folder := range t.columns.overruled {
		c := &columns[folder.column]
		if !slices.Contains(t.named, c.Name) {
			continue
		}
		if folder.value == nil {
			t.columns.warnf("the value of a folder %s=… does not fit the column %[1]s, so only the rows' own values are used", c.Name)
			continue
		}
		t.fillers = append(t.fillers, filler{folder, columnar.NewBuffer(c.Type, 0)})
		c.Type.Nullable = true
	}
	t.columns.overruled = nil
	return t.decoder(columns, s.want)
}

// inHeader returns those of the folders' columns that the header of CSV has.
func (t *TextFolders) inHeader(head []byte, whole bool) (own []string, known bool, _ error) {
	d, err := t.probe()
	if err != nil {
		return nil, false, err
	}
	if _, ok, err := codec.FramerOf(d).Head(head, whole); err == nil && !ok {
		return nil, false, nil
	}
	for _, name := range t.named {
		if d, err = t.probe(name); err != nil {
			return nil, false, err
		}
		if _, ok, err := codec.FramerOf(d).Head(head, true); err == nil && ok {
			own = append(own, name)
		}
	}
	return own, true, nil
}

// inFields is inHeader for CSV without a header, which has all of the folders' columns or none.
func (t *TextFolders) inFields(head []byte, whole bool) (own []string, known bool, _ error) {
	without, err := t.probe()
	if err != nil {
		return nil, false, err
	}
	with, err := t.probe(t.named...)
	if err != nil {
		return nil, false, err
	}
	for range countedRows {
		row, n := codec.FramerOf(with).Next(head, len(head), whole)
		if row != nil && without.Decode(row) != nil {
			_ = with.Decode(row) // Rows counts those that fit
		}
		known, head = known || row != nil, head[n:]
	}
	if with.Rows() >= without.Rows() {
		own = t.named
	}
	return own, known || whole, nil
}

// probe returns a decoder that converts no values, requires the given columns of the folders, and lacks their others.
func (t *TextFolders) probe(required ...string) (codec.Decoder, error) {
	var columns []columnar.Column
	for _, c := range t.source.schema.Columns {
		if slices.Contains(required, c.Name) {
			c.Type.Nullable = false
		} else if slices.Contains(t.named, c.Name) {
			continue
		}
		columns = append(columns, c)
	}
	return t.decoder(columns, []string{})
}

func (t *TextFolders) decoder(columns []columnar.Column, want []string) (codec.Decoder, error) {
	schema, err := columnar.NewSchema(columns...)
	if err != nil {
		return nil, err
	}
	return t.source.format.Decoder(schema, want, t.source.in.Key, t.source.in.Format.Config)
}

func (f filler) fill(own arrow.Array) arrow.Array {
	if own.NullN() == 0 {
		return own
	}
	folder := f.value.Array(own.Len())
	if own.NullN() == own.Len() {
		return folder
	}
	f.filled.Reset(f.filled.Type)
	for i := range own.Len() {
		if own.IsNull(i) {
			f.filled.AppendFrom(folder, i)
		} else {
			f.filled.AppendFrom(own, i)
		}
	}
	return f.filled.Array()
}
