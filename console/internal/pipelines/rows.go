package pipelines

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/engine"
)

// maxRejected bounds one response; the engine's limit is per node.
const maxRejected = 2000

// keptRecordBytes is where engine.RejectedRow cuts a record. Hiding a secret changes its length too.
const keptRecordBytes = 4 << 10

// Rows is the JSON of a tap or of results.
type Rows struct {
	Columns []column `json:"columns"`
	Table   bool     `json:"table"`
	Key     []string `json:"key"`
	Skipped int64    `json:"skipped"`
	Rows    []row    `json:"rows"`
}

type row struct {
	Seq       uint64            `json:"seq"`
	Values    []json.RawMessage `json:"values"`
	Time      time.Time         `json:"time,omitzero"`
	Deleted   bool              `json:"deleted,omitempty"`
	Truncated bool              `json:"truncated,omitempty"`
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
	Position  string    `json:"position,omitempty"`
	Topic     string    `json:"topic,omitempty"`
	Partition *int32    `json:"partition,omitempty"`
	Offset    string    `json:"offset,omitempty"`
	Record    string    `json:"record"`
	Encoding  string    `json:"encoding"`
	Truncated bool      `json:"truncated"`
}

// newRows leaves out the columns that the pipeline has pruned, which would look like nulls.
func newRows(s engine.Sample) Rows {
	out := Rows{Columns: []column{}, Table: s.Table, Key: append([]string{}, s.Key...), Skipped: s.Skipped, Rows: make([]row, len(s.Rows))}
	for _, c := range s.Columns {
		if !c.Unused {
			out.Columns = append(out.Columns, column{c.Name, c.Type})
		}
	}
	byName := map[string]json.RawMessage{}
	for i, r := range s.Rows {
		clear(byName)
		unreadable := json.Unmarshal(r.Values, &byName) != nil
		values := make([]json.RawMessage, len(out.Columns))
		for j, c := range out.Columns {
			values[j] = byName[c.Name]
		}
		out.Rows[i] = row{s.Cursor - uint64(len(s.Rows)-1-i), values, r.EventTime, r.Retracted, r.Truncated || unreadable}
	}
	return out
}

func newRejected(rows []engine.RejectedRow) Rejected {
	out := Rejected{Rows: []rejectedRow{}}
	for _, r := range last(rows, maxRejected) {
		d := rejectedRow{
			Seq: r.Seq, Kind: "error", Node: nodeID(r.Node), Time: jsonTime(r.At), Cause: r.Cause, Watermark: r.Watermark,
			Record: string(r.Row.Values), Encoding: "text", Truncated: r.Row.Truncated,
		}
		if r.Late {
			d.Kind = "late"
		}
		if r.Source != "" {
			d.Position = fmt.Sprintf("%s@%d", r.Split, r.Offset)
		}
		if r.Topic != "" {
			d.Topic, d.Partition, d.Offset = r.Topic, &r.Partition, strconv.FormatInt(r.Offset, 10)
		}
		if r.Row.Values == nil {
			d.Record, d.Truncated = string(r.Record), r.RecordBytes > keptRecordBytes
			if !utf8.Valid(r.Record) {
				d.Record, d.Encoding = base64.StdEncoding.EncodeToString(r.Record), "base64"
			}
		}
		out.Rows = append(out.Rows, d)
	}
	return out
}
