package codec

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
)

// keptMembers collects the undeclared members of an object for its column "*". That field never counts as seen,
// so jsonDecoder.absent ends it, and a schema without one pays nothing.
type keptMembers struct {
	text []byte // each member follows a comma
	row  uint64 // that text belongs to
}

// addUndeclared adds the field for an object's column "*", if that is wanted.
func (d *jsonDecoder) addUndeclared(object int, e columnar.Entry) {
	if d.wants(e) {
		c := d.Schema.Columns[e.Column]
		d.objects[object].undeclared = len(d.fields)
		d.fields = append(d.fields, jsonField{name: c.Name, key: e.Name, object: object, typ: c.Type, col: d.Cols[e.Column], extra: true, kept: &keptMembers{}})
	}
}

// keepMember copies the member whose value is at p, and returns the index after it.
func (d *jsonDecoder) keepMember(part *layoutPart, v []byte, p int) (int, error) {
	f := part.field
	end := jsonscan.ValidEnd(v, p)
	if end == 0 {
		_, err := d.raw(f, v, p) // for its reason
		member := jsonField{name: strings.TrimSuffix(f.name, undeclared.Member) + clipped(string(part.key[1:len(part.key)-1]), 200)}
		return 0, member.badValue(valueAt(v, p), err)
	}
	k := f.kept
	if k.row != d.row {
		k.row, k.text = d.row, k.text[:0]
	}
	k.text = append(append(append(append(k.text, ','), part.key...), ':'), v[p:end]...)
	return end, nil
}

// endUndeclared appends the members that a field has collected from the row.
func (d *jsonDecoder) endUndeclared(f *jsonField) {
	switch k, o := f.kept, &d.objects[f.object]; {
	case k.row == d.row:
		k.text[0] = '{'
		k.text = append(k.text, '}')
		f.col.AppendBytes(k.text)
	case f.object > 0 && f.typ.Nullable && (o.seen != d.row || o.null == d.row):
		f.col.AppendNull()
	default:
		f.col.AppendString("{}")
	}
}

// namedFields returns the number of fields that a row can have by name.
func (d *jsonDecoder) namedFields() (n int) {
	for i := range d.fields {
		if d.fields[i].kept == nil {
			n++
		}
	}
	return n
}

// splitUndeclared returns the named entries of an object, and its column "*" or -1.
func splitUndeclared(schema *columnar.Schema, entries []columnar.Entry) (named []columnar.Entry, column int) {
	i := slices.IndexFunc(entries, func(e columnar.Entry) bool { return undeclared.IsEntry(schema, e) })
	if i < 0 {
		return entries, -1
	}
	return slices.Concat(entries[:i], entries[i+1:]), entries[i].Column
}

// inline appends the members in a row of the column "*".
func (c *jsonColumn) inline(dst []byte, row int) ([]byte, error) {
	if c.null(row) {
		return dst, nil
	}
	return c.undeclared.Append(dst, c.bytes(row))
}
