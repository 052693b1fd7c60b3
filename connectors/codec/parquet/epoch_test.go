package parquet

import (
	"testing"

	"github.com/millrace/millrace/operators/spec"
)

// Unix seconds in a column declared timestamp became January 1970 without a word.
func TestPlainIntegersInTheWrongUnitAreErrorRows(t *testing.T) {
	data := write("", batchOf("at: int64", `{"at":1767225600}`))
	expectRows(t, must(read(data, "at: timestamp", spec.Config{})), []string{"! declare the column timestamp(s), or set time_format: epoch"})
	expectRows(t, must(read(data, "at: timestamp(s)", spec.Config{})), []string{`{"at":"2026-01-01T00:00:00Z"}`})
	expectRows(t, must(read(data, "at: timestamp", option("time_format", spec.Value{Text: "epoch"}))), []string{`{"at":"1970-01-21T10:53:45.6Z"}`})
}
