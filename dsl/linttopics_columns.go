package dsl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// compareRecords compares the format and the columns of a source with those of a sink. It finds nothing where the files do
// not tell what a record holds.
func compareRecords(source, sink *Node) []mismatch {
	reads, writes := encodingOf(source.Format), encodingOf(sink.Format)
	switch {
	case reads == "" || writes == "":
		return nil
	case reads != writes:
		return []mismatch{{subject: "format", reads: "reads " + source.Format.Name, writes: "writes " + sink.Format.Name, hint: "give both the same format"}}
	case source.Format.Config.Values["rows"].Set: // the schema is that of a list's elements
		return nil
	}
	c := columnComparison{
		protobuf: reads == "protobuf", epoch: sink.Format.Config.Values["time_format"].Text == "epoch",
		unlisted: hasOwnSchema(source.Format) || hasOwnSchema(sink.Format),
	}
	if reads != "csv" {
		c.byName("", source.Source.Schema, sink.Schema)
	} else if !source.Config.Values["key_format"].Set { // which takes columns out of the value
		c.byPosition(source, sink.Schema)
	}
	return c.found
}

// encodingOf returns a name that is equal for formats that read each other's records. It is "" for any format without a
// known layout of columns, such as lines, and for a sink that forwards records unchanged.
func encodingOf(f connectors.Format) string {
	switch {
	case f.Name == "json_schema" && f.Config.Values["file"].Set:
		return "json"
	case slices.Contains([]string{"json", "csv", "avro", "protobuf", "json_schema"}, f.Name):
		return f.Name
	}
	return ""
}

// hasOwnSchema reports whether a format names a schema, which can have defaults for more fields than a sink has columns.
func hasOwnSchema(f connectors.Format) bool {
	return f.Config.Values["version"].Set || f.Config.Values["file"].Set
}

// columnComparison collects the columns of a source that a sink lacks, or writes with other values.
type columnComparison struct {
	protobuf bool
	epoch    bool // the sink writes times as numbers
	unlisted bool // records can have fields that are not columns of the sink
	found    []mismatch
}

// byName compares two schemas. prefix is the name of the list whose elements they describe, followed by a dot, or "".
func (c *columnComparison) byName(prefix string, read, written *columnar.Schema) {
	for _, column := range read.Columns {
		name := prefix + column.Name
		switch at := c.index(written, column.Name); {
		case at >= 0:
			c.compareTypes(name, column.Type, written.Columns[at].Type)
		case written.Find(column.Name) != nil:
			if column.Type.Kind != columnar.JSON && column.Type.Map == nil {
				c.addTypeMismatch(name, column.Type, "an object")
			}
		case !c.unlisted && !mayHold(written, undeclared.Path(column)) && !undeclared.IsNamed(column) && !strings.HasSuffix(name, "__type"):
			m := mismatch{subject: "column " + name, reads: "declares the column " + name, writes: "does not write it", onlyIfAll: column.Type.Nullable}
			m.hint = cmp.Or(spec.DidYouMean(column.Name, written.Names()), "add it to the sink's rows, or remove it from the schema")
			c.found = append(c.found, m)
		}
	}
}

// index returns the position of the written column that a name reads, or -1. Protobuf also knows order_id as orderId.
func (c *columnComparison) index(written *columnar.Schema, name string) int {
	if at := written.Index(name); at >= 0 || !c.protobuf {
		return at
	}
	return slices.IndexFunc(written.Columns, func(w columnar.Column) bool { return strings.EqualFold(strings.ReplaceAll(w.Name, "_", ""), name) })
}

// mayHold reports whether a member can lie within json, a map or the undeclared fields of a row.
func mayHold(s *columnar.Schema, path []string) bool {
	for n := range path {
		at := s.Lookup(path[:n+1]...)
		if undeclared.Of(s, path[:n]...) >= 0 || at >= 0 && (s.Columns[at].Type.Kind == columnar.JSON || s.Columns[at].Type.Map != nil) {
			return true
		}
	}
	return false
}

// byPosition compares the columns of CSV, whose records have no names.
func (c *columnComparison) byPosition(source *Node, written *columnar.Schema) {
	read, options := source.Source.Schema, source.Format.Config.Values
	if options["extra_field"].Set {
		return
	}
	fits := len(read.Columns) == len(written.Columns) || len(read.Columns) > len(written.Columns) && options["null_padding"].Bool
	for i, column := range read.Columns {
		at := written.Index(column.Name)
		fits = fits && (at < 0 || at == i)
	}
	if !fits {
		c.found = append(c.found, mismatch{subject: "fields", reads: "reads the fields " + strings.Join(read.Names(), ", "),
			writes: "writes " + strings.Join(written.Names(), ", "), hint: "records in CSV have no names, so declare all columns in the sink's order"})
		return
	}
	for i, column := range written.Columns {
		if read.Columns[i].Type.Kind != columnar.String {
			c.compareTypes(read.Columns[i].Name, read.Columns[i].Type, column.Type)
		}
	}
}

// compareTypes ignores |null, since many results that could be null never are.
func (c *columnComparison) compareTypes(name string, read, written columnar.Type) {
	if read.Kind != columnar.List || written.Kind != columnar.List || (read.Map == nil) != (written.Map == nil) {
		if !c.holds(read, written) {
			c.addTypeMismatch(name, read, written.String())
		}
		return
	}
	switch r, w := cmp.Or(read.Map, read.Elem), cmp.Or(written.Map, written.Elem); {
	case r.Plain() && w.Plain():
		c.compareTypes(name+"[]", r.Columns[0].Type, w.Columns[0].Type)
	case !r.Plain() && !w.Plain():
		c.byName(name+"[].", r, w)
	case r.Columns[0].Type.Kind != columnar.JSON && w.Columns[0].Type.Kind != columnar.JSON:
		c.addTypeMismatch(name, read, written.String())
	}
}

// holds reports whether a declared type is as wide as the written one. Text can hold a time or bytes, and json anything.
func (c *columnComparison) holds(read, written columnar.Type) bool {
	is := func(kinds ...columnar.Kind) bool { return slices.Contains(kinds, read.Kind) }
	if is(columnar.JSON) || is(columnar.String) && written.Kind != columnar.List {
		return true
	}
	switch written.Kind {
	case columnar.JSON:
		return true
	case columnar.Int64:
		return is(columnar.Int64, columnar.Float64, columnar.Decimal, columnar.Timestamp, columnar.Date)
	case columnar.Decimal:
		return is(columnar.Float64) || is(columnar.Int64, columnar.Decimal) && read.Scale >= written.Scale
	case columnar.String:
		return is(columnar.Timestamp, columnar.Date, columnar.Bytes)
	case columnar.Timestamp:
		return is(columnar.Timestamp) && (!c.epoch || read.Unit == written.Unit) || c.epoch && is(columnar.Int64, columnar.Float64, columnar.Decimal)
	case columnar.Date:
		return is(columnar.Date, columnar.Timestamp) || c.epoch && is(columnar.Int64)
	}
	return is(written.Kind) && written.Kind != columnar.List
}

func (c *columnComparison) addTypeMismatch(name string, read columnar.Type, written string) {
	c.found = append(c.found, mismatch{subject: "type " + name, reads: fmt.Sprintf("declares %s as %s", name, read), writes: "writes " + written,
		hint: "declare the sink's type, or convert the column before the sink"})
}
