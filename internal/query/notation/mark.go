package notation

import "github.com/millrace/millrace/operators/spec"

// Mark asks the decoders of CSV to treat some columns in a special way. It is no field of the format, so a pipeline
// file cannot set it.
type Mark string

// The marks.
const (
	Totals Mark = "(totals)" // a value for which IsTotal holds fails with ErrTotal, even if it is not decoded
	Unused Mark = "(unused)" // text that is not in the answer, so it need not be UTF-8
)

// Add marks a column.
func (m Mark) Add(format spec.Config, column string) {
	v := format.Values[string(m)]
	v.Names = append(v.Names, spec.Value{Text: column})
	format.Values[string(m)] = v
}

// Columns returns those that are marked.
func (m Mark) Columns(format spec.Config) map[string]bool {
	columns := map[string]bool{}
	for _, v := range format.Values[string(m)].Names {
		columns[v.Text] = true
	}
	return columns
}
