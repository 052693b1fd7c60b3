package operator

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// LayoutGroups returns the outermost parts in braces of a layout's text, with their braces: its keys and schemas.
func LayoutGroups(layout string) (groups []string) {
	depth, from := 0, 0
	for i, c := range layout {
		switch {
		case c == '{' && depth == 0:
			depth, from = 1, i
		case c == '{':
			depth++
		case c == '}' && depth > 0:
			if depth--; depth == 0 {
				groups = append(groups, layout[from:i+1])
			}
		}
	}
	return groups
}

// GroupSchema returns the schema that a group describes, or nil. present is the one that the input has now.
//
// The text lists the members of an object together, wherever they are in a row. If that misplaces columns of
// present, it probably does so for the stored schema too, and rows could not be decoded.
func GroupSchema(group string, present *columnar.Schema) *columnar.Schema {
	if group == present.String() {
		return present
	}
	again, err := columnar.ParseSchema(present.String())
	if err != nil || !slices.Equal(again.Names(), present.Names()) {
		return nil
	}
	schema, err := columnar.ParseSchema(group)
	if err != nil || schema.String() != group {
		return nil
	}
	return schema
}

// GroupColumns returns where the columns that a group names are in a schema. The group may give their types too.
func GroupColumns(group string, schema *columnar.Schema) (columns []int, ok bool) {
	if group == "{}" {
		return []int{}, true
	}
	for entry := range strings.SplitSeq(group[1:len(group)-1], ", ") {
		name, _, _ := strings.Cut(entry, ": ")
		if schema.Index(name) < 0 {
			return nil, false
		}
		columns = append(columns, schema.Index(name))
	}
	return columns, true
}
