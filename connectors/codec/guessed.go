package codec

import (
	"bytes"
	stdjson "encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
)

// This file has what the decoders do for a notation.Watch.

// verbatimRow is row for notation.Watch.Verbatim.
func (d *csvDecoder) verbatimRow(line []byte) error {
	n := 0
	for p := 0; p <= len(line); n++ {
		text, isQuoted, next, err := d.field(line, p)
		if err != nil {
			return err
		}
		if !isQuoted && slices.Contains(d.values.nulls, string(text)) {
			text = nil
		}
		if n < len(d.order) && d.order[n] != skipped {
			d.Cols[d.order[n]].AppendBytes(text)
		}
		p = next
	}
	if n > len(d.order) {
		return diagnosis.FieldCount{Has: n, Needs: len(d.order)}
	}
	for _, column := range d.order[n:] {
		if column != skipped {
			d.Cols[column].AppendNull()
		}
	}
	for _, column := range d.absent {
		d.Cols[column].AppendBytes(nil)
	}
	return nil
}

// losesZero reports whether text is a code such as 007, in a column that was guessed to hold integers.
func (d *csvDecoder) losesZero(column int, text []byte) bool {
	c := &d.Schema.Columns[column]
	return c.Type.Kind == columnar.Int64 && '0' <= text[1] && text[1] <= '9' && slices.Contains(d.watch.Guessed, c.Name)
}

// isWatchedEmptyRow reports whether a line fails with notation.ErrEmptyRow.
func (d *csvDecoder) isWatchedEmptyRow(line []byte) bool {
	for _, b := range line { // most rows end here, at their first letter or digit
		if b != d.delimiter && b != '"' && b != ' ' && b != '\t' {
			return false
		}
	}
	for p := 0; p <= len(line); {
		text, _, next, err := d.field(line, p)
		if err != nil || !blank(text) {
			return false
		}
		p = next
	}
	return d.watch.EmptyRows
}

// labelFields returns csvDecoder.labels for the present order of the fields.
func (d *csvDecoder) labelFields() (watched []bool) {
	if len(d.watch.Labels) == 0 {
		return nil
	}
	for _, column := range d.order {
		watched = append(watched, column != skipped && slices.Contains(d.watch.Labels, d.Schema.Columns[column].Name))
	}
	return watched
}

// mayBeLabel spares numbers and dates a call of notation.IsTotal.
func mayBeLabel(text []byte) bool {
	return len(text) > 2 && (text[0]-'0' > 9 || text[len(text)-1]-'0' > 9)
}

// isLabel reports whether a watched field fails with notation.ErrTotal.
func (d *csvDecoder) isLabel(text []byte) bool {
	return notation.IsTotal(text) && (d.watch.GroupLabels || notation.IsBareTotal(alias(text)))
}

// unnamedFields returns csvDecoder.unnamed for a header.
func (d *csvDecoder) unnamedFields(h *csvHeader) (watched []bool) {
	if !d.watch.Unseen[""].Has(notation.Member) {
		return nil
	}
	for i, name := range h.names {
		watched = append(watched, name == "" && h.order[i] == skipped)
	}
	return watched
}

// isMissingNumber reports whether text is NA or the like, among numbers that a guess keeps as written by the type json.
// If that notation is watched for, the query would rather guess again.
func (d *csvDecoder) isMissingNumber(column int, text []byte) bool {
	unseen := d.unseen[column]
	guessed := unseen != 0 && d.Schema.Columns[column].Type.Kind == columnar.JSON
	return guessed && !unseen.Has(notation.Missing) && notation.Of(text) == notation.Missing
}

// unseenError returns the error of a value that has decoded, but whose notation is watched for.
func unseenError(value []byte) error {
	return fmt.Errorf("it has %s, %w", quoted(value), notation.ErrUnseen)
}

// keepRow appends an object to the column notation.Watch.Row.
func (d *jsonDecoder) keepRow(v []byte) error {
	v = bytes.TrimSpace(v)
	if jsonscan.ValidEnd(v, 0) != len(v) || bytes.IndexByte(v, '\n') >= 0 || bytes.IndexByte(v, '\r') >= 0 {
		line := bytes.NewBuffer(d.scratch[:0])
		if err := stdjson.Compact(line, v); err != nil {
			return err
		}
		v, d.scratch = line.Bytes(), line.Bytes()
	}
	if !utf8.Valid(v) {
		return jsonscan.ErrUTF8
	}
	d.wholeRow.AppendBytes(v)
	return nil
}

// setWatch applies a Watch.
func (d *jsonDecoder) setWatch(w notation.Watch) {
	d.watch = w
	if i := d.Schema.Index(w.Row); i >= 0 {
		d.wholeRow = d.Cols[i]
	}
	if (w.Unseen != nil || d.wholeRow != nil) && !d.connect { // it now enters and skips other members
		d.objects, d.fields = nil, nil
		d.addObject("", 0, d.Schema.Entries())
	}
	for i := range d.fields {
		d.fields[i].unseen = w.Unseen[d.fields[i].name]
	}
}

// watchesMembers reports whether an entry of an object is an object that must be searched for new members.
func (d *jsonDecoder) watchesMembers(parent string, e columnar.Entry) bool {
	return e.Column < 0 && d.watch.Unseen[strings.TrimPrefix(parent+"."+e.Name, ".")].Has(notation.Member)
}

// isUnseen reports whether the notation of a JSON value is watched for.
func (f *jsonField) isUnseen(value []byte) bool {
	return len(value) > 0 && f.unseen.Has(notation.OfJSON(value))
}

// isUnseenMember reports whether a member without a field is watched for. Debezium has no fields for unwanted columns.
func (d *jsonDecoder) isUnseenMember(o *jsonObject, name []byte) bool {
	_, known := d.watch.Unseen[string(name)]
	return len(name) > 0 && d.watch.Unseen[o.name].Has(notation.Member) && !(known && d.connect)
}

// maxUnsampled is how many fields a warning names.
const maxUnsampled = 5

// noteUnsampled remembers a member of o that has no column.
func (d *jsonDecoder) noteUnsampled(o *jsonObject, key []byte) {
	if name := strings.TrimPrefix(o.name+"."+string(key), "."); !slices.Contains(d.unsampled, name) {
		d.unsampled = append(d.unsampled, name)
	}
}

func (d *jsonDecoder) unsampledWarning() string {
	return fmt.Sprintf("the answer leaves out fields that the sample lacks, such as %s; add each with the parameter schema, as in '%s: json'",
		clipped(strings.Join(d.unsampled, ", "), 200), clipped(d.unsampled[0], 50))
}
