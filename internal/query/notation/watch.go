package notation

import (
	"encoding/json"
	"errors"

	"github.com/millrace/millrace/operators/spec"
)

// option is no field of a format, so a pipeline file cannot set it.
const option = "(watch)"

// The errors of rows that decode, and fail only because of a Watch.
var (
	ErrUnseen   = errors.New("unlike the sample")
	ErrEmptyRow = errors.New("every field is empty")
	ErrTotal    = errors.New("it is labelled like a row of totals")
)

// Watch is what a guess asks of the decoders of CSV and JSON. The zero value asks nothing.
type Watch struct {
	// Unseen fails the rows that have some notations with ErrUnseen, by column or object. The row itself is "".
	Unseen map[string]Set

	// These are for CSV.
	Guessed     []string        // the columns in which an integer with a leading zero fails
	EmptyRows   bool            // a row of blank fields fails with ErrEmptyRow
	Labels      []string        // the columns in which a label such as Total fails with ErrTotal, even if they are not decoded
	GroupLabels bool            // so does a label such as East Total
	Unused      map[string]bool // the columns whose text is not in the answer, so it need not be UTF-8
	Verbatim    bool            // every column is text and gets its field unchecked; only the fields that a short row lacks are null

	// These are for JSON.
	NewFields bool   // a field without a column draws a warning
	Row       string // a column of text that gets the whole object, on one line
}

// Watched returns the Watch of a format.
func Watched(format spec.Config) (w Watch) {
	if v, ok := format.Values[option]; ok {
		_ = json.Unmarshal([]byte(v.Text), &w) // Apply has written it
	}
	return w
}

// IsWatched reports whether a format has a Watch, and so reads columns that were guessed.
func IsWatched(format spec.Config) bool {
	_, has := format.Values[option]
	return has
}

// Apply makes w the Watch of a format. A configuration holds no Go values, so it is stored as text.
func (w Watch) Apply(format spec.Config) {
	text, _ := json.Marshal(w) // all its fields have a form in JSON
	format.Values[option] = spec.Value{Text: string(text)}
}
