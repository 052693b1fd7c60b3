package iceberg

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

const compressionProperty = "write.parquet.compression-codec"

var validLocation = regexp.MustCompile(`^s3://\w[^\s'"\\]*$`)

var transformCall = regexp.MustCompile(`^(\w+)\( *(.*?) *\)$`)

// naturalKinds has the types with which columns are created.
var naturalKinds = map[columnar.Kind]table.Kind{
	columnar.Bool: table.Boolean, columnar.Int64: table.Long, columnar.Float64: table.Double, columnar.String: table.String,
	columnar.JSON: table.String, columnar.Bytes: table.Binary, columnar.Timestamp: table.TimestampTZ, columnar.Date: table.Date,
}

// planTable derives the schema and partition spec of a table that the sink creates.
func (t *target) planTable(partitionBy []spec.Value) error {
	t.schema = table.Schema{Kind: table.Struct, Fields: deriveFields(t.columns, t.columns.Entries())}
	number(t.schema.Fields, new(0))
	t.spec.Fields = []table.PartitionField{}
	own, err := t.bind(&t.schema, nil)
	if err != nil {
		return err
	}
	for _, by := range partitionBy {
		f, err := t.planPartition(by, own)
		if err != nil {
			return err
		}
		t.spec.Fields = append(t.spec.Fields, f)
	}
	return nil
}

func (t *target) planPartition(by spec.Value, own *binding) (f table.PartitionField, _ error) {
	refuse := func(rule, hint, format string, args ...any) (table.PartitionField, error) {
		return f, &spec.Error{Pos: by.Pos, Rule: rule, Hint: hint, Msg: fmt.Sprintf(format, args...)}
	}
	f = table.PartitionField{ID: table.FirstPartitionID + len(t.spec.Fields), Name: by.Text, Transform: table.Identity}
	if call := transformCall.FindStringSubmatch(by.Text); call != nil {
		f.Transform, f.Name = table.Transform(call[1]), call[2]
	}
	column := t.columns.Index(f.Name)
	if _, known := f.Transform.Result(table.Type{Kind: table.Timestamp}); !known || f.Transform == table.Void || column < 0 && strings.Contains(f.Name, "(") {
		return refuse("range", "use a column, or hour, day, month or year of one", "the sink cannot partition by %s", by.Show())
	}
	if column < 0 {
		return refuse("unknown-column", spec.DidYouMean(f.Name, t.columns.Names()), "%s names no column of the rows", by.Show())
	}
	f.SourceID = own.columns[column].field.ID
	if _, ok := f.Type(&t.schema); !ok {
		return refuse("type-mismatch", "compute a column to partition by", "the sink cannot partition by %s of %s", f.Transform, t.columns.Columns[column].Type.Values())
	}
	if slices.ContainsFunc(t.spec.Fields, func(o table.PartitionField) bool { return o.SourceID == f.SourceID }) {
		return refuse("duplicate-key", "keep the finer one, which serves both kinds of query", "%s partitions by its column a second time", by.Show())
	}
	if f.Transform != table.Identity {
		for f.Name += "_" + string(f.Transform); t.columns.Find(f.Name) != nil; {
			f.Name += "_"
		}
	}
	return f, nil
}

// properties returns those of a table that the sink creates. Each snapshot of a mirror may hold a copy of the table.
func (t *target) properties() map[string]string {
	if t.catalog.IsS3Tables() { // it expires snapshots itself, unless a property says how
		return map[string]string{"format-version": fmt.Sprint(table.FormatVersion), compressionProperty: "snappy"}
	}
	history := 24 * time.Hour
	if t.mode == mirrorMode {
		history = time.Hour
	}
	return map[string]string{
		"format-version":     fmt.Sprint(table.FormatVersion),
		compressionProperty:  "snappy",
		expireProperty:       "true",
		table.MaxAgeProperty: fmt.Sprint(history.Milliseconds()),

		"write.metadata.delete-after-commit.enabled": "true",
	}
}

// createSQL returns a statement that creates the table.
func (t *target) createSQL() string {
	var columns []string
	for _, f := range t.schema.Fields {
		columns = append(columns, table.Ident(f.Name)+" "+f.Type.SQL())
	}
	statement := fmt.Sprintf("CREATE TABLE %s (%s) USING iceberg", t.name.SQL(), strings.Join(columns, ", "))
	if len(t.spec.Fields) > 0 {
		statement += " PARTITIONED BY " + t.spec.SQL(&t.schema)
	}
	if t.location != "" {
		statement += " LOCATION '" + t.name.NewFolder(t.location) + "'"
	}
	var properties []string
	for name, value := range t.properties() {
		properties = append(properties, "'"+name+"' = '"+value+"'")
	}
	slices.Sort(properties)
	return statement + " TBLPROPERTIES (" + strings.Join(properties, ", ") + ");"
}

func deriveFields(s *columnar.Schema, entries []columnar.Entry) (fields table.Fields) {
	for _, e := range entries {
		required := slices.ContainsFunc(columnsIn(e), func(i int) bool { return !s.Columns[i].Type.Nullable })
		fields = append(fields, table.Field{Name: e.Name, Required: required, Type: deriveType(s, e)})
	}
	return fields
}

func deriveType(s *columnar.Schema, e columnar.Entry) table.Type {
	if e.Column < 0 {
		return table.Type{Kind: table.Struct, Fields: deriveFields(s, e.Entries)}
	}
	switch t := s.Columns[e.Column].Type; t.Kind {
	case columnar.List:
		kind, parts := partsOf(t)
		return table.Type{Kind: kind, Fields: deriveFields(t.Elem, parts)}
	case columnar.Decimal:
		return table.Type{Kind: table.Decimal, Digits: columnar.DecimalDigits, Scale: int(t.Scale)}
	default:
		return table.Type{Kind: naturalKinds[t.Kind]}
	}
}

// number gives fields the IDs after the last one, in the order in which most catalogs do.
func number(fields table.Fields, last *int) {
	for i := range fields {
		*last++
		fields[i].ID = *last
	}
	for _, f := range fields {
		number(f.Type.Fields, last)
	}
}
