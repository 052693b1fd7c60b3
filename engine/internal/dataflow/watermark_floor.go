package dataflow

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/operators/columnar"
)

// setFloors keeps committed results final, even if this execution's watermarks begin lower, as a new file's does. An operator's
// floor is the event time up to which its results were committed.
//
// For an operator that closes results by time, a row for a closed result is late; see exchange.Exchange.Floor. A table's
// changes must never be late, nor dated before earlier changes, so the operator that dates them begins at its last watermark.
func (b *Builder) setFloors() {
	for n, st := range b.stages {
		at, known := b.env.Emitted(n)
		if !known {
			continue
		}
		if plan.EmitsByWatermark(n) {
			st.exchange.Floor = at
		}
		if anyOrder := n.Op.KeepsNewest && !n.Config.Values["order"].Set; n.Op.Expires && !anyOrder {
			for _, t := range st.tasks {
				t.oldRows = oldRows{until: at, file: b.env.Plan.Graph.Path}
			}
		}
		for _, changes := range plan.DatedBy(n) { // after a rewind, only the windows downstream have a recorded time
			for _, t := range b.stages[changes].tasks {
				t.min.raise(at)
			}
		}
	}
}

// finalRows sums up the rows that are late only because of an operator's floor. A larger out_of_order would not have saved
// them, but a rewind counts them.
type finalRows struct {
	rows int64
	// The operator, event time and split of the oldest row:
	at    *dsl.Node
	time  int64
	split string // "" if unknown
}

func (f *finalRows) add(at *dsl.Node, b *columnar.Batch, rows []int32) {
	for _, i := range rows {
		if f.rows++; f.rows > 1 && b.EventTime[i] >= f.time {
			continue
		}
		f.at = at
		f.time = b.EventTime[i]
		f.split = ""
		if b.Pos != nil && b.Pos.From == nil {
			f.split = b.Pos.Split
		}
	}
}

// explain names the rows' origin and the remedy. file is the path of the pipeline's file, or "".
func (f *finalRows) explain(file string) string {
	return fmt.Sprintf("%s belong to results of %s that were already final; to count them, run %s", f.subject(), f.at.Name, f.rewind(file))
}

// subject names the rows by their origin and time.
func (f *finalRows) subject() string {
	if f.split == "" {
		return fmt.Sprintf("rows from %s on", f.since())
	}
	return fmt.Sprintf("rows of %s from %s on", f.split, f.since())
}

// rewind returns the command that reads the rows again.
func (f *finalRows) rewind(file string) string {
	to := f.since()
	if slices.ContainsFunc(plan.SourcesOf(f.at), func(n *dsl.Node) bool { return connector.LogTopic(n.Source) == "" }) {
		to = "earliest" // only a topic can be read from a time
	}
	if f.time > time.Now().UnixMicro() { // the rows were written before their event time
		to = "earliest"
	}
	return shell.Rewind(cmp.Or(file, "FILE"), to)
}

func (f *finalRows) since() string { return time.UnixMicro(f.time).UTC().Format(time.RFC3339) }
