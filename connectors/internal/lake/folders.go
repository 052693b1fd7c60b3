package lake

import (
	"fmt"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// folderColumns are the declared columns that an object has in its key, as in day=2026-01-31/a.parquet.
//
// A folder within the data set replaces a column of the object, as it does for Hive and Spark. One that the
// source's path spells out may have nothing to do with the data, so it only supplies what the object lacks.
type folderColumns struct {
	declared  *columnar.Schema
	inside    *columnar.Schema     // the others, which are read from the object
	constants []*columnar.Constant // by declared column; nil for those inside
	overruled []overruledFolder
	warning   string
	batch     columnar.Batch
}

// overruledFolder is a folder that names a column which is read from the object.
type overruledFolder struct {
	column int                // among the declared
	value  *columnar.Constant // nil if it does not fit the column
}

// folderColumns divides the columns of an object. has reports whether the object holds a column itself. If the
// answer is only for a warning, it need not find out. Folders within spelledBytes of the key yield to the object.
func (s *source) folderColumns(key string, spelledBytes int, has func(c columnar.Column, forWarning bool) bool) (*folderColumns, error) {
	f := &folderColumns{declared: s.schema, inside: s.schema, constants: make([]*columnar.Constant, len(s.schema.Columns))}
	if s.changes { // a change names its columns itself
		return f, nil
	}
	values := folderValues(key)
	var inside []columnar.Column
	for i, c := range s.schema.Columns {
		at := slices.IndexFunc(values, func(v folderValue) bool { return v.name == c.Name })
		if at < 0 || c.Path() != nil {
			inside = append(inside, c)
			continue
		}
		v, used := values[at], s.uses(c.Name)
		if v.raw == nullFolder && c.Type.Kind == columnar.String && !c.Type.Nullable {
			v.raw, v.value = "", ""
			f.warnf("the folders %s=%s are read as the empty text; if they hold nulls, declare the column string|null", c.Name, nullFolder)
		}
		value, err := v.constant(c, s.in.Format.Config)
		switch spelled := v.end <= spelledBytes; {
		case spelled && has(c, false):
			inside = append(inside, c)
			if used {
				f.overruled = append(f.overruled, overruledFolder{i, value})
			}
			continue
		case err != nil:
			return nil, &connectors.SetupError{Problem: "the value in its folder's name does not fit: " + err.Error(), Fix: "declare the column string|null, or narrow the pattern"}
		case !spelled && used && has(c, true):
			f.warnf("the folders %s=… replace the column %[1]s that their files have; for the files' values, rename the folders, or name one of them in the source's path", c.Name)
		}
		f.constants[i] = value
	}
	var err error
	f.inside, err = columnar.NewSchema(inside...)
	return f, err
}

func (s *source) uses(column string) bool { return s.want == nil || slices.Contains(s.want, column) }

// warningWith adds the folders' warning to that of the rows.
func (f *folderColumns) warningWith(rows string) string {
	if f.warning == "" || rows == "" {
		return f.warning + rows
	}
	return f.warning + "; " + rows
}

func (f *folderColumns) warnf(format string, args ...any) {
	if f.warning != "" {
		f.warning += "; "
	}
	f.warning += fmt.Sprintf(format, args...)
}

// constant reads the value as JSON would read that text, so both accept the same notations.
func (v folderValue) constant(c columnar.Column, format spec.Config) (*columnar.Constant, error) {
	schema, err := columnar.NewSchema(c)
	if err != nil {
		return nil, err
	}
	json, _ := codec.Lookup("json")
	d, err := json.NewDecoder(schema, nil, spec.Config{Values: map[string]spec.Value{"zone": format.Values["zone"]}})
	if err != nil {
		return nil, err
	}
	text := []byte("null")
	if !v.isNull(c.Type) {
		text = jsonscan.AppendString(nil, []byte(v.value))
	}
	if err := d.Decode(fmt.Appendf(nil, "{%s:%s}", jsonscan.AppendString(nil, []byte(c.Name)), text)); err != nil {
		return nil, err
	}
	value := d.Flush().Cols[0]
	return columnar.NewConstant(c.Type, func(b *columnar.Buffer) { b.AppendFrom(value, 0) }), nil
}

// complete adds the columns to a batch of those inside. The result is valid until the next call.
func (f *folderColumns) complete(b *columnar.Batch) *columnar.Batch {
	cols, inside := f.batch.Cols[:0], b.Cols
	for _, c := range f.constants {
		if c != nil {
			cols = append(cols, c.Array(b.Rows))
		} else {
			cols, inside = append(cols, inside[0]), inside[1:]
		}
	}
	f.overruled = slices.DeleteFunc(f.overruled, func(o overruledFolder) bool {
		conflict := o.value == nil || !array.Equal(cols[o.column], o.value.Array(b.Rows))
		if conflict {
			f.warnf("a folder %s=… in the source's path contradicts the column %[1]s of a file, whose values are used", f.declared.Columns[o.column].Name)
		}
		return conflict
	})
	f.batch = *b
	f.batch.Schema, f.batch.Cols = f.declared, cols
	return &f.batch
}

// columnsIn returns the argument has of folderColumns.
func (r *objectReader) columnsIn(f codec.File) func(c columnar.Column, forWarning bool) bool {
	if !r.format.Reads(codec.Container) {
		// Asking costs a second request for the start of the text.
		return func(c columnar.Column, forWarning bool) bool {
			return (!forWarning || r.at.first == 0) && r.textHas(f, c)
		}
	}
	entries := sync.OnceValue(func() []columnar.Entry {
		if r.format.DescribeFile == nil {
			return nil
		}
		schema, err := r.format.DescribeFile(f)
		if err != nil {
			return nil // opening the object reports it
		}
		return schema.Entries()
	})
	return func(c columnar.Column, _ bool) bool {
		return slices.ContainsFunc(entries(), func(e columnar.Entry) bool { return e.Name == c.Name })
	}
}

// textHas reports whether one of the first rows of a text has a value for the column under its name.
func (s *source) textHas(f codec.File, c columnar.Column) bool {
	if header, ok := s.in.Format.Config.Values["header"]; ok && !header.Bool {
		return false
	}
	c.Type.Nullable = false
	schema, _ := columnar.NewSchema(c)
	t, err := s.openText(f, schema, nil, progress{})
	if t != nil {
		defer t.Close()
	}
	if err != nil {
		return false
	}
	b, err := t.read(toTheEnd, batchRows, func(int64, []byte, error) {})
	return err == nil && b.Rows > 0
}
