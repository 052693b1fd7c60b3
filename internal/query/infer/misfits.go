package infer

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/query/notation"
)

// maxTraits bounds a MisfitFilter, since the names of JSON's fields can be data.
const maxTraits = 100_000

// MisfitFilter picks the failed rows that are worth a Refit. A query that skips errors can meet millions of them,
// but they differ in few ways that matter to a guess. The zero value is ready for use.
type MisfitFilter struct{ seen map[trait]bool }

// trait is what a guess can learn from one value.
type trait struct {
	field     string
	fields    int // of its row, in CSV
	notations notation.Set
	number    bool // set only if the notations leave that open
	utf8      bool
}

// Add notes a row of s, and reports whether it has a kind of value that no earlier row had in that field.
func (f *MisfitFilter) Add(s *Source, row string) bool {
	if len(f.seen) >= maxTraits {
		return false
	}
	if f.seen == nil {
		f.seen = map[trait]bool{}
	}
	known := len(f.seen)
	f.seen[trait{utf8: utf8.ValidString(row)}] = true
	if s.Format == "csv" {
		f.addFields(s, row)
	} else if isObject(row) {
		f.addMembers("", row, maxDepth+1) // Debezium's envelope adds a level
	}
	return len(f.seen) > known
}

func (f *MisfitFilter) addFields(s *Source, row string) {
	delimiter := cmp.Or(s.options["delimiter"], ",")
	fields := strings.Split(row, delimiter)
	if strings.Contains(row, `"`) {
		fields = slices.Concat(split([]string{row}, rune(delimiter[0]))...)
	}
	for i, v := range fields {
		t := trait{field: strconv.Itoa(i), fields: len(fields), notations: notation.Of([]byte(v))}
		t.number = t.notations.Has(notation.Text|notation.Comma|notation.Code) && s.couldBeNumber(strings.TrimSpace(v))
		f.seen[t] = true
	}
}

func (f *MisfitFilter) addMembers(path, object string, levels int) {
	for name, v := range members(object) {
		field := path + "." + name
		f.seen[trait{field: field, notations: notation.OfJSON([]byte(v))}] = true
		if levels > 1 && v[0] == '{' {
			f.addMembers(field, v, levels-1)
		}
	}
}
