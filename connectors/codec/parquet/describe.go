package parquet

import (
	"errors"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
)

func describeFile(in codec.File) (_ *columnar.Schema, err error) {
	defer recoverTo(&err)
	f, err := openFile(in)
	if err != nil {
		return nil, err
	}
	if len(f.root.children) == 0 {
		return nil, errors.New("the Parquet file has no columns")
	}
	return columnar.NewSchema(describe(f.root, nil, false)...)
}

// describe returns the columns that read a node at a path. inOptional is set if an object around it
// can be null.
func describe(n *node, path []string, inOptional bool) (columns []columnar.Column) {
	t := columnar.Type{Kind: columnar.JSON}
	switch n.shape {
	case leafShape:
		t = n.typ.natural()
	case objectShape:
		for _, member := range n.children {
			columns = append(columns, describe(member, append(slices.Clip(path), strings.ToValidUTF8(member.name, "\uFFFD")), inOptional || n.optional)...)
		}
		return columns
	case listShape:
		if element, err := columnar.NewSchema(describe(n.children[0], nil, false)...); err == nil {
			t = columnar.ListOf(element)
		}
	case mapShape:
		key, value := n.children[0].children[0], n.children[0].children[1]
		if values, err := columnar.NewSchema(describe(value, nil, false)...); err == nil && spellsKeys(key) {
			t = columnar.MapOf(values)
		}
	}
	t.Nullable = t.Nullable || n.optional || inOptional
	if path == nil {
		return []columnar.Column{{Type: t}}
	}
	return []columnar.Column{columnar.Member(t, path...)}
}

// spellsKeys reports whether the keys of a map are text, or have one obvious spelling.
func spellsKeys(key *node) bool {
	return key.shape == leafShape && slices.Contains([]meaning{text, uuidBytes, signed, unsigned, date}, key.typ.meaning)
}

// describeText returns the declaration of a node, or "" if it has none.
func describeText(n *node) string {
	s, err := columnar.NewSchema(describe(n, nil, false)...)
	switch {
	case err != nil:
		return ""
	case s.Plain():
		return s.Columns[0].Type.String()
	}
	return s.String()
}
