package codec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
)

// An absent JSON field is null, not an error. But a column at the wrong depth looks the same, so this file
// detects that mistake from the keys that the rows do have. jsonspelling.go handles misspelt names.

// Warning implements Warner.
func (d *jsonDecoder) Warning() string {
	if d.unsampled != nil {
		return d.unsampledWarning()
	}
	if d.times.numbers.Warning != "" {
		return d.times.numbers.Warning
	}
	known := 0
	for i := range d.objects {
		known += len(d.objects[i].keys)
	}
	if known != d.compared { // new keys
		d.compared, d.mismatch = known, d.findMismatch()
	}
	return d.mismatch
}

// findMismatch returns a warning if a column that no row has seems to exist under another name, or
// if the rows have none of the columns.
func (d *jsonDecoder) findMismatch() string {
	none := d.namedFields() > 1
	for i := range d.fields {
		if d.fields[i].extra {
			continue
		}
		if d.fields[i].seen > 0 {
			none = false
		} else if hint := d.hint(&d.fields[i]); hint != "" {
			return fmt.Sprintf("no row has a field %s; %s", d.fields[i].name, hint)
		}
	}
	if none {
		return d.noColumn()
	}
	return ""
}

// noColumn describes objects that have none of the columns.
func (d *jsonDecoder) noColumn() string {
	return fmt.Sprintf("an object has none of the columns, but %s; if the rows are a list in one of these, set format: {json: {rows: NAME}}", clipped(strings.Join(d.objects[0].unknown(), ", "), 200))
}

// hint suggests where a missing column might be, or returns "".
func (d *jsonDecoder) hint(f *jsonField) string {
	if f.object > 0 && slices.Contains(d.objects[0].unknown(), f.name) {
		return fmt.Sprintf("is it %s, with a dot in its name? Then declare it as %q, outside of %s", f.name, f.name, d.objects[f.object].name)
	}
	object := f.object
	for d.objects[object].seen == 0 && object > 0 { // the object itself is elsewhere
		object = d.objects[object].parent
	}
	keys := d.objects[object].unknown()
	if outer, inner, nested := strings.Cut(f.key, "."); nested && slices.Contains(keys, outer) {
		return fmt.Sprintf("is it within %s? Then declare %s: {%s: %s}", outer, outer, inner, f.typ)
	}
	return ""
}

// unknown returns the keys seen so far that are not in the schema.
func (o *jsonObject) unknown() []string {
	var keys []string
	for _, key := range o.keys {
		if _, known := o.byName[key]; !known {
			keys = append(keys, key)
		}
	}
	return keys
}

// missing returns the error for a row that lacks a non-nullable field.
func (d *jsonDecoder) missing(f *jsonField) error {
	if hint := d.hint(f); hint != "" && f.seen == 0 {
		return fmt.Errorf("field %s is missing; %s", f.name, hint)
	}
	wasSeen := func(f jsonField) bool { return f.seen > 0 }
	if !slices.ContainsFunc(d.fields, wasSeen) && d.namedFields() > 1 && len(d.objects[0].unknown()) > 0 {
		return fmt.Errorf("%s", d.noColumn())
	}
	return diagnosis.NotNullable(fmt.Errorf("field %s is missing", f.name), f.typ)
}
