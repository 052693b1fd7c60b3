package pipelines

import (
	"encoding/json"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// Rows is the JSON of a tap or of results.
type Rows struct {
	Columns []pipeview.Column `json:"columns"`
	Table   bool              `json:"table"`
	Key     []string          `json:"key"`
	Skipped int64             `json:"skipped"`
	Rows    []row             `json:"rows"`
}

type row struct {
	Seq       uint64          `json:"seq"`
	Values    json.RawMessage `json:"values"`
	Time      time.Time       `json:"time,omitzero"`
	Deleted   bool            `json:"deleted,omitempty"`
	Truncated bool            `json:"truncated,omitempty"`
}

func newRows(s engine.Sample) Rows {
	out := Rows{Columns: newColumns(s.Columns), Table: s.Table, Key: append([]string{}, s.Key...), Skipped: s.Skipped, Rows: make([]row, len(s.Rows))}
	for i, r := range s.Rows {
		out.Rows[i] = row{s.Cursor - uint64(len(s.Rows)-1-i), r.Values, r.EventTime, r.Retracted, r.Truncated}
	}
	return out
}

func newColumns(columns []engine.SampleColumn) []pipeview.Column {
	out := make([]pipeview.Column, len(columns))
	for i, c := range columns {
		out[i] = pipeview.Column(c)
	}
	return out
}
