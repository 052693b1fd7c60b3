package registered

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
)

// maxNotes bounds the schemas in one warning.
const maxNotes = 20

const absentAdvice = "if a producer has renamed a field, declare both names and combine them with ??"

// Absent warns of the columns that writers' schemas lack, which would otherwise turn null without a word.
type Absent struct{ notes []string }

// Note records the columns that a schema has no field for, if any. part names a message within it, or is "".
func (a *Absent) Note(s *codec.Schema, part string, columns []string) {
	if len(columns) > 0 && len(a.notes) < maxNotes {
		a.notes = append(a.notes, strings.TrimSpace(fmt.Sprintf("schema %d %s", s.ID, part))+lacks(columns))
	}
}

// Warning implements codec.Warner. It returns each note once.
func (a *Absent) Warning() string {
	if a.notes == nil {
		return ""
	}
	text := strings.Join(append(a.notes, absentAdvice), "; ")
	a.notes = nil
	return text
}

func lacks(columns []string) string {
	return " has no field for " + strings.Join(columns, ", ") + ", so its records give null there, or fail if that is not allowed"
}

// Missing returns the columns whose fault is NoField, sorted.
func Missing(faults map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(faults)), func(column string) bool { return faults[column] != NoField })
}
