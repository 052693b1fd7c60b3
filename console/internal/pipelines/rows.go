package pipelines

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// maxRejected bounds one response; the engine's limit is per node.
const maxRejected = 2000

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

// Rejected is the JSON of failed and late rows.
type Rejected struct {
	Rows []rejectedRow `json:"rows"`
}

type rejectedRow struct {
	Seq       uint64    `json:"seq"`
	Kind      string    `json:"kind"`
	Node      string    `json:"node"`
	Time      time.Time `json:"time"`
	Cause     string    `json:"cause"`
	Watermark time.Time `json:"watermark,omitzero"`
	Source    string    `json:"source,omitempty"`
	Position  string    `json:"position,omitempty"`
	Topic     string    `json:"topic,omitempty"`
	Partition *int32    `json:"partition,omitempty"`
	Offset    string    `json:"offset,omitempty"`
	Record    string    `json:"record"`
	Encoding  string    `json:"encoding"`
	Truncated bool      `json:"truncated"`
	Decoded   bool      `json:"decoded"`
	Original  string    `json:"original,omitempty"`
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

func newRejected(rows []engine.RejectedRow) Rejected {
	out := Rejected{Rows: []rejectedRow{}}
	for _, r := range last(rows, maxRejected) {
		d := rejectedRow{
			Seq: r.Seq, Kind: "error", Node: boxID(r.Node), Time: pipeview.Time(r.At), Cause: r.Cause, Watermark: r.Watermark,
			Record: string(r.Row), Encoding: "text", Truncated: r.Truncated, Decoded: r.Row != nil,
		}
		if r.Late {
			d.Kind = "late"
		}
		if r.Source != "" {
			d.Source, d.Position = r.Source, fmt.Sprintf("%s:%d", r.Split, r.Offset)
		}
		if r.Topic != "" {
			d.Topic = r.Topic
			d.Partition = &r.Partition
			d.Offset = strconv.FormatInt(r.Offset, 10)
		}
		if d.Decoded {
			d.Original = string(r.Record)
		} else {
			d.Record = string(r.Record)
			if !utf8.Valid(r.Record) {
				d.Record, d.Encoding = base64.StdEncoding.EncodeToString(r.Record), "base64"
			}
		}
		out.Rows = append(out.Rows, d)
	}
	return out
}
