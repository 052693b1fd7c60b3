package committed

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/query/outputs"
)

// All sinks of a pipeline share its input positions. So while a file without some stream's sink runs under the pipeline's
// name, that sink's target misses rows. The epochs record which targets the pipeline feeds, and where it stood when it
// left one. Package upgrade uses that to tell another job's file from an edit, and to find what a returning sink lacks.

const (
	// fedKey names the side record with the Fed.
	fedKey = "targets"
	// maxLeft bounds Fed.Left, since a target whose name has a date is left every day.
	maxLeft = 16
)

// Fed lists the targets that a pipeline's results go to, by the FedID of their sinks.
type Fed struct {
	File    string               `json:"file"` // the name of the pipeline's file, without its folder
	Targets map[string]FedTarget `json:"targets,omitempty"`
	Left    []LeftTarget         `json:"left,omitempty"` // the targets of streams that no sink writes any longer, oldest first
}

// FedTarget describes the sink of a target.
type FedTarget struct {
	Sink   string `json:"sink"` // its name in the file
	Stream bool   `json:"stream,omitempty"`
	Topic  string `json:"topic,omitempty"`
}

// LeftTarget says how far the input was read when a stream's target got its last rows.
type LeftTarget struct {
	ID      string           `json:"id"`
	Topic   string           `json:"topic,omitempty"`
	Offsets map[string]int64 `json:"offsets,omitempty"` // as in Record
	Rows    map[string]int64 `json:"rows,omitempty"`    // the Totals of each source, by stable name
}

// FedID identifies the target of a sink, whatever the sink's name. It is "" for a sink of late or failed rows, and for a
// target that keeps nothing, such as standard output.
func FedID(n *dsl.Node) string {
	if n.Kind != dsl.Sink {
		return ""
	}
	target := cmp.Or(plan.Target(n), outputs.ReceiverOf(n))
	hasResults := slices.ContainsFunc(n.Inputs[0], func(e dsl.Edge) bool { return !plan.CarriesRejected(e) })
	if target == "" || !hasResults || len(plan.SourcesOf(n)) == 0 {
		return ""
	}
	if n.Sink.Staged != nil { // the same relative path names another file in another working directory
		if path, err := filepath.Abs(target); err == nil {
			target = path
		}
	}
	return digest(func(w io.Writer) { fmt.Fprintf(w, "%q %q", n.Verb, target) })
}

// FedBy returns the targets of a graph. If no sink has a FedID, it lists the sinks by name instead.
func FedBy(g *dsl.Graph) Fed {
	fed := Fed{File: filepath.Base(g.Path), Targets: map[string]FedTarget{}}
	for _, n := range g.Nodes {
		if id := FedID(n); id != "" {
			fed.Targets[id] = FedTarget{Sink: n.Name, Stream: n.Table == nil, Topic: n.Sink.Topic}
		}
	}
	if len(fed.Targets) > 0 {
		return fed
	}
	for _, n := range g.Nodes {
		if n.Kind == dsl.Sink {
			fed.Targets[n.Name] = FedTarget{Sink: n.Name}
		}
	}
	return fed
}

// Fed returns the targets of the last epoch. It has none if that epoch has not recorded them.
func (l *Recorded) Fed() (fed Fed) {
	l.sideRecord(fedKey, &fed)
	return fed
}

// SourceRows returns how many rows each source has read in all epochs, by stable name.
func (r *Record) SourceRows() map[string]int64 {
	rows := map[string]int64{}
	for as, name := range r.Names.Owners(dsl.Source) {
		rows[as] = r.Totals.Node(dsl.Source, name).Out
	}
	return rows
}

// RecordFed makes the next epoch record the pipeline's targets. With settled, it forgets what the present targets have
// missed, because they get those rows or the user has given them up.
func (sr *SinkRecords) RecordFed(log *Recorded, settled bool) {
	was, now := log.Fed(), FedBy(sr.plan.Graph)
	feeds := func(id string) bool { return now.Targets[id].Sink != "" }
	now.Left = slices.DeleteFunc(was.Left, func(t LeftTarget) bool { return settled && feeds(t.ID) })
	for _, id := range slices.Sorted(maps.Keys(was.Targets)) {
		if was.Targets[id].Stream && !feeds(id) && !slices.ContainsFunc(now.Left, func(t LeftTarget) bool { return t.ID == id }) {
			now.Left = append(now.Left, LeftTarget{id, was.Targets[id].Topic, log.Epoch.Offsets, log.Epoch.SourceRows()})
		}
	}
	now.Left = now.Left[max(len(now.Left)-maxLeft, 0):]
	sr.side.set(fedKey, now)
}

// LeftTopics returns the topics among the targets of streams that the pipeline has left.
func (sr *SinkRecords) LeftTopics() (topics []string) {
	var fed Fed
	sr.side.read(fedKey, &fed)
	for _, t := range fed.Left {
		if t.Topic != "" {
			topics = append(topics, t.Topic)
		}
	}
	return topics
}
