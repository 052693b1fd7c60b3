package pipelines

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/run/pipeview"
)

const (
	// maxRejected bounds one response, and maxAlike its rows of one node and cause, so that a flood hides no rare failure.
	maxRejected, maxAlike = 2000, 100

	kindError, kindLate = "error", "late"
)

// Rejected is the JSON of failed and late rows.
type Rejected struct {
	Rows    []rejectedRow `json:"rows"`
	Missing []string      `json:"missing,omitempty"`
}

type rejectedRow struct {
	Seq           uint64    `json:"seq"`
	KeptIn        string    `json:"kept_in,omitempty"` // "" for a row of the sample
	KeptPartition int32     `json:"kept_partition,omitempty"`
	Kind          string    `json:"kind"`
	Node          string    `json:"node"`
	Time          time.Time `json:"time"`
	Cause         string    `json:"cause"`
	Pattern       string    `json:"pattern"`
	Watermark     time.Time `json:"watermark,omitzero"`
	Source        string    `json:"source,omitempty"`
	Position      string    `json:"position,omitempty"`
	Topic         string    `json:"topic,omitempty"`
	Partition     *int32    `json:"partition,omitempty"`
	Offset        string    `json:"offset,omitempty"`
	Record        string    `json:"record"`
	Encoding      string    `json:"encoding"`
	Truncated     bool      `json:"truncated"`
	Decoded       bool      `json:"decoded"`
	Original      string    `json:"original,omitempty"`
}

// rejected serves the last rows of the topics that keep a pipeline's failed and late rows, read with the caller's
// rights. For a node that has no such row there, it serves this process's sample.
func (s *Resource) rejected(r *api.Request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), lookupTimeout)
	defer cancel()
	kept, err := s.readKept(ctx, r)
	local := s.local(r)
	if local == nil {
		return kept.newest(), err
	}
	if err != nil && !denied(err) {
		kept.Missing = append(kept.Missing, local.graph.Hide(err.Error()))
	}
	for i, row := range kept.Rows {
		if k := slices.IndexFunc(local.graph.Nodes, func(n *dsl.Node) bool { return n.Name == row.Node }); k >= 0 {
			kept.Rows[i].Node = boxID(local.graph.Nodes[k])
		}
	}
	if err := mayRead(r.Context(), r, local); err != nil && len(kept.Rows) == 0 {
		return nil, err
	} else if err != nil {
		return kept.newest(), nil
	}
	covered := map[[2]string]bool{}
	for _, row := range kept.Rows {
		covered[[2]string{row.Kind, row.Node}] = true
	}
	for _, row := range newRejected(local.pipeline.Monitor().Rejected(0)).Rows {
		if !covered[[2]string{row.Kind, row.Node}] {
			kept.Rows = append(kept.Rows, row)
		}
	}
	return kept.newest(), nil
}

// newest sorts the rows by time, and keeps the newest within the limits.
func (r Rejected) newest() Rejected {
	slices.SortStableFunc(r.Rows, func(a, b rejectedRow) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Seq, b.Seq)) })
	rows, alike := []rejectedRow{}, map[[3]string]int{}
	for _, row := range slices.Backward(r.Rows) {
		key := [3]string{row.Kind, row.Node, row.Pattern}
		if alike[key]++; alike[key] <= maxAlike && len(rows) < maxRejected {
			rows = append(rows, row)
		}
	}
	slices.Reverse(rows)
	return Rejected{rows, r.Missing}
}

// newRejected returns the JSON of a sample.
func newRejected(rows []engine.RejectedRow) Rejected {
	out := Rejected{Rows: []rejectedRow{}}
	for _, r := range last(rows, maxRejected) {
		out.Rows = append(out.Rows, newRejectedRow(boxID(r.Node), r))
	}
	return out
}

func newRejectedRow(node string, r engine.RejectedRow) rejectedRow {
	d := rejectedRow{
		Seq: r.Seq, Kind: kindError, Node: node, Time: pipeview.Time(r.At), Cause: r.Cause, Pattern: engine.CausePattern(r.Cause), Watermark: r.Watermark,
		Record: string(r.Row), Encoding: "text", Truncated: r.Truncated, Decoded: r.Row != nil,
	}
	if r.Late {
		d.Kind = kindLate
	}
	if r.Source != "" {
		d.Source, d.Position = r.Source, fmt.Sprintf("%s:%d", r.Split, r.Offset)
	}
	if r.Topic != "" {
		d.Topic = r.Topic
		d.Partition = &r.Partition
		d.Offset = strconv.FormatInt(r.Offset, 10)
	}
	switch {
	case !d.Decoded && utf8.Valid(r.Record):
		d.Record = string(r.Record)
	case !d.Decoded:
		d.Record, d.Encoding = base64.StdEncoding.EncodeToString(r.Record), "base64"
	case utf8.Valid(r.Record):
		d.Original = string(r.Record)
	}
	return d
}
