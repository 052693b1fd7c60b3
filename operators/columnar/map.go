package columnar

import (
	"bytes"
	"slices"
)

// A map is a list of entries, so whatever stores or moves lists needs to know nothing about it:
// labels: {"*": string} is laid out like [{key: string, value: string}]. Its keys ascend bytewise, and
// none repeats, so equal maps have equal bytes.

// mapOpening begins the type of a map in a schema's text.
const mapOpening = `{"*":`

// MapOf returns the type of maps from strings to values, which are described like the elements of a list.
func MapOf(values *Schema) Type {
	columns := []Column{{Name: "key", Type: Type{Kind: String}}}
	for _, c := range values.Columns {
		path := []string{"value"}
		if !values.Plain() {
			path = append(path, c.fullPath()...)
		}
		columns = append(columns, Member(c.Type, path...))
	}
	entries, _ := NewSchema(columns...) // the names differ as they do in values
	t := ListOf(entries)
	t.Map = values
	return t
}

// AppendObject is AppendList for a map whose entries are the members of a JSON object. If a key repeats, its
// first entry counts, as it does for a field.
func (b *Buffer) AppendObject() {
	b.sortEntries(true)
	b.endList()
}

// sortEntries sorts the entries of the map that is being appended, and keeps the first or the last of each key.
func (b *Buffer) sortEntries(keepFirst bool) {
	keys, first := b.Elems[0], b.Off[len(b.Off)-1]
	compare := func(i, j int32) int {
		return bytes.Compare(keys.Data[keys.Off[i]:keys.Off[i+1]], keys.Data[keys.Off[j]:keys.Off[j+1]])
	}
	b.picked = b.picked[:0]
	sorted := true
	for i := int32(keys.Len()) - 1; i >= first; i-- {
		b.picked = append(b.picked, i)
		sorted = sorted && (i == first || compare(i-1, i) < 0)
	}
	if !sorted {
		if keepFirst {
			slices.Reverse(b.picked)
		}
		slices.SortStableFunc(b.picked, compare)
		b.keepEntries(int(first), slices.CompactFunc(b.picked, func(i, j int32) bool { return compare(i, j) == 0 }))
	}
}

// keepEntries replaces the entries from first on with the given ones. It overwrites kept.
func (b *Buffer) keepEntries(first int, kept []int32) {
	for len(b.moved) < len(b.Elems) {
		b.moved = append(b.moved, &Buffer{})
	}
	for i, e := range b.Elems {
		b.moved[i].Reset(e.Type)
		b.moved[i].Take(e, kept)
		e.Truncate(first)
	}
	for i := range kept {
		kept[i] = int32(i)
	}
	for i, e := range b.Elems {
		e.Take(b.moved[i], kept)
	}
}
