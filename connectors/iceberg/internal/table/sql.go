package table

import "strings"

// Remedies are written in Spark's SQL, as Iceberg's own manual is.

// Ident returns a name, or a path of names, with the quotes that it needs.
func Ident(path ...string) string {
	quoted := make([]string, len(path))
	for i, name := range path {
		quoted[i] = name
		if FileName(name) != name {
			quoted[i] = "`" + strings.ReplaceAll(name, "`", "``") + "`"
		}
	}
	return strings.Join(quoted, ".")
}

// SQL returns the type as a statement has it.
func (t Type) SQL() string {
	inner := make([]string, len(t.Fields))
	for i, f := range t.Fields {
		inner[i] = f.Type.SQL()
		if t.Kind == Struct {
			inner[i] = Ident(f.Name) + ": " + inner[i]
		}
	}
	switch t.Kind {
	case Long:
		return "bigint"
	case TimestampTZ:
		return "timestamp"
	case Timestamp:
		return "timestamp_ntz"
	case List:
		return "array<" + strings.Join(inner, ", ") + ">"
	case Struct, Map:
		return t.String() + "<" + strings.Join(inner, ", ") + ">"
	}
	return t.String()
}

// SQL returns the partition fields in parentheses, as a statement has them.
func (s *Spec) SQL(schema *Schema) string {
	var fields []string
	for _, f := range s.Fields {
		fields = append(fields, f.SQL(schema))
	}
	return "(" + strings.Join(fields, ", ") + ")"
}

// SQL returns the field as a statement has it: country, day(at) or bucket(16, id).
func (f PartitionField) SQL(schema *Schema) string {
	column := Ident(schema.Fields.pathTo(f.SourceID)...)
	if f.Transform == Identity {
		return column
	}
	name, width, hasWidth := strings.Cut(strings.TrimSuffix(string(f.Transform), "]"), "[")
	if hasWidth {
		column = width + ", " + column
	}
	return name + "(" + column + ")"
}

func (fs Fields) pathTo(id int) []string {
	for _, f := range fs {
		if rest := f.Type.Fields.pathTo(id); rest != nil || f.ID == id {
			return append([]string{f.Name}, rest...)
		}
	}
	return nil
}
