// Package changefeed plays the engine's part for the sources of PostgreSQL and MySQL. A test reads them one step at
// a time, interrupts them where it likes, and sees their changes as text. It starts no servers; package rig does.
package changefeed

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/stdout" // a pipeline needs a sink
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connectorenv"
	_ "github.com/millrace/millrace/operators/builtin" // as in the program
)

// Tap is a source, its position, and what it has delivered. Only Write, Reported and Says are safe for concurrent use.
type Tap struct {
	Env    connectors.Env
	Plan   *connectors.SourcePlan
	Source connectors.Source

	Pos    []byte
	Last   connectors.Read   // only its flags stay valid
	Events []string          // "insert 1|a", "truncate" or "error RAW: CAUSE"
	Rows   map[string]string // as a table, with all columns but the last as its key

	mu     sync.Mutex
	report strings.Builder
}

// NewTap returns a tap for the node "rows" of a pipeline. It has no source until Declare.
func NewTap(pipeline string) *Tap {
	p := &Tap{Rows: map[string]string{}}
	env := connectors.Env{Pipeline: pipeline, Node: "rows", Logger: slog.New(slog.NewTextHandler(p, nil))}
	p.Env = env.WithService(connectorenv.RecordParts{"op"})
	return p
}

// Declare replaces the source, and keeps the position. options are those of the verb beside its URL, and keys
// stand beside the verb. The default table is t, and a stream has only inserts by default.
func (p *Tap) Declare(verb, url, options, keys string) error {
	if !strings.Contains(options, "table:") {
		options = "table: t, " + options
	}
	if !strings.Contains(keys, "table:") && !strings.Contains(options, "changes:") {
		options = "changes: inserts, " + options
	}
	text := fmt.Sprintf("pipeline: p\nsources:\n  rows: {%s: {url: %q, %s}, %s}\nsinks:\n  out: {from: rows, stdout: {}}\n", verb, url, options, keys)
	graph, err := dsl.Parse("pipeline.yaml", []byte(text), dsl.Catalog{})
	if err != nil {
		return err
	}
	p.Plan = graph.Nodes[0].Source
	p.Source, err = p.Plan.New(p.Env, nil)
	return err
}

// Record adds a read's changes, and moves the position past them.
func (p *Tap) Record(read *connectors.Read) {
	if read.Truncated {
		p.Events = append(p.Events, "truncate")
		clear(p.Rows)
	}
	for i := range read.Batch.Rows {
		var values []string
		for _, column := range read.Batch.Cols {
			values = append(values, strings.Clone(column.ValueStr(i))) // the batch is only borrowed
		}
		for _, cell := range read.Batch.Unchanged.Of(int32(i)) {
			values[cell.Column] = "(unchanged)"
		}
		op, row := read.Record[0].ValueStr(i), strings.Join(values, "|")
		p.Events = append(p.Events, op+" "+row)
		key := strings.Join(values[:max(0, len(values)-1)], "|")
		if op == "delete" {
			delete(p.Rows, key)
		} else {
			p.Rows[key] = row
		}
	}
	for _, e := range read.Errors {
		p.Events = append(p.Events, fmt.Sprintf("error %s: %v", e.Raw, e.Err))
	}
	p.Pos, p.Last = slices.Clone(read.Next), *read
}

// Write adds to what the source has reported. Its log goes there.
func (p *Tap) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.report.Write(text)
}

// Reported returns all that was written.
func (p *Tap) Reported() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.report.String()
}

// Says returns the condition that the source has reported a text.
func (p *Tap) Says(text string) func() bool {
	return func() bool { return strings.Contains(p.Reported(), text) }
}

func (p *Tap) tap() *Tap { return p }

// Difference compares rows in any order, and describes the first that differs.
func Difference(got, want []string) error {
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	for i := range max(len(got), len(want)) {
		if i >= min(len(got), len(want)) || got[i] != want[i] {
			return fmt.Errorf("got %d rows, want %d; they differ from %q, which should be %q", len(got), len(want), got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
		}
	}
	return nil
}
