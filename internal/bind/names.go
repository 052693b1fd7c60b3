package bind

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Columns are named after fields and the tag millrace. A team's structs often have json tags too, and it is easy
// to believe that those count. They only give a second name to read, and otherwise a warning.

// WarningRule is the rule of lint that reports such fields. A run logs its warnings too.
const WarningRule = "go-fields"

// name is a step in the path of a column.
type name struct {
	column string
	json   string // what a json tag says instead, if anything: a name, or "-"
	where  place
}

// jsonName returns the name that a field's json tag gives it, "-" if that hides it, or "".
func jsonName(f reflect.StructField) string {
	tag := f.Tag.Get("json")
	if strings.HasPrefix(tag, "-,") {
		return ""
	}
	named, _, _ := strings.Cut(tag, ",")
	return named
}

func columnNames(path []name) []string {
	names := make([]string, len(path))
	for i, n := range path {
		names[i] = n.column
	}
	return names
}

// Find returns the index of the column of input that field i reads, or -1.
func (l *Layout) Find(i int, input *columnar.Schema) int {
	index, _ := findColumn(input, nil, l.fields[i].path)
	return index
}

// findColumn returns the column whose path is found and then rest, with that path. It prefers the usual names to json's.
func findColumn(input *columnar.Schema, found []string, rest []name) (int, []string) {
	if len(rest) == 0 {
		return input.Index(columnar.Member(columnar.Type{}, found...).Name), found
	}
	index, path := findColumn(input, append(slices.Clip(found), rest[0].column), rest[1:])
	if json := rest[0].json; index < 0 && json != "" && json != "-" {
		return findColumn(input, append(slices.Clip(found), json), rest[1:])
	}
	return index, path
}

// Warn returns one warning about the types of an addition, with each of the texts once, or none if there is no text.
func Warn(at spec.Pos, addition string, texts ...[]string) spec.Errors {
	var distinct []string
	for _, text := range slices.Concat(texts...) {
		if !slices.Contains(distinct, text) {
			distinct = append(distinct, text)
		}
	}
	if distinct == nil {
		return nil
	}
	return spec.Errors{spec.Errorf(at, WarningRule, "%s: %s", addition, strings.Join(distinct, ". "))}
}

// Warnings names the fields whose json tags disagree with the columns of Schema.
func (l *Layout) Warnings() (warnings []string) {
	for _, f := range l.fields {
		warnings = append(warnings, tagWarnings(f.path, columnNames(f.path))...)
		if f.elem != nil {
			warnings = append(warnings, f.elem.Warnings()...)
		}
	}
	return warnings
}

// Warnings names the fields whose json tags disagree with the columns that they read, and the unexported fields that
// are named like a column.
func (m *RawMatch) Warnings() []string { return m.warnings }

// tagWarnings compares the json tags on a path with the names in use. Nobody can add a tag to generated code.
func tagWarnings(path []name, used []string) (warnings []string) {
	for i, n := range path {
		if n.json == "" || n.json == used[i] || n.where.generated {
			continue
		}
		warnings = append(warnings, fmt.Sprintf("%s has `json:%q`, but is the column %s; add `millrace:%[2]q`, or `millrace:%[3]q` to keep that",
			n.where.text, n.json, n.column))
	}
	return warnings
}

// ReadWarnings is RawMatch.Warnings without the fields within lists. It passes over the fields that input has no column for.
func (l *Layout) ReadWarnings(input *columnar.Schema) (warnings []string) {
	for _, f := range l.fields {
		if index, used := findColumn(input, nil, f.path); index >= 0 {
			warnings = append(warnings, tagWarnings(f.path, used)...)
		}
	}
	for _, path := range l.unexported {
		column := columnar.Member(columnar.Type{}, columnNames(path)...).Name
		if slices.ContainsFunc(input.Names(), func(n string) bool { return n == column || strings.HasPrefix(n, column+".") }) {
			warnings = append(warnings, fmt.Sprintf("%s is unexported, so it does not get the column %s; export it, or add `millrace:\"-\"`",
				path[len(path)-1].where.text, column))
		}
	}
	return warnings
}
