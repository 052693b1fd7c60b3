package dsl

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/text/table"
)

// workersDescription describes how workers share a pipeline that sets options.workers.
type workersDescription struct {
	AtMost       int              `json:"at_most"` // options.workers, within what the pipeline allows
	Unspreadable string           `json:"unspreadable,omitempty"`
	Hops         []hopDescription `json:"hops,omitempty"`
	ShardZero    []string         `json:"shard_zero,omitempty"` // "source NAME" or "sink NAME"
	// LatencyEpochs is how many epochs a row takes on its longest way from a source to a sink.
	LatencyEpochs int `json:"latency_epochs"`
}

type hopDescription struct {
	From     string `json:"from"`
	To       string `json:"to"`
	By       string `json:"by"` // "key", or "shard_zero" for the hop to a sink
	Combines bool   `json:"combines"`
}

// describeWorkers returns nil if the file does not set options.workers.
func describeWorkers(g *Graph) *workersDescription {
	if g.Options.Workers == 0 {
		return nil
	}
	d := &workersDescription{AtMost: min(g.Options.Workers, g.Options.StatePartitions), LatencyEpochs: 1}
	if d.Unspreadable = g.Unspreadable(); d.Unspreadable != "" {
		d.AtMost = 1
	}
	if d.AtMost == 1 {
		return d
	}
	before := map[*Node]int{} // the most hops on a way to the node
	for _, h := range g.Hops() {
		by := "key"
		if h.To.Kind == Sink {
			by = "shard_zero"
		}
		d.Hops = append(d.Hops, hopDescription{From: h.From.Name, To: h.To.Name, By: by, Combines: isKeyed(h.To) && h.To.Op.Combine.BetweenWorkers()})
		before[h.To] = max(before[h.To], before[h.From]+1)
		d.LatencyEpochs = max(d.LatencyEpochs, before[h.To]+1)
	}
	for _, n := range where(g.Nodes, (*Node).InShardZero) {
		d.ShardZero = append(d.ShardZero, n.Kind.String()+" "+n.Name)
	}
	return d
}

func (d *workersDescription) text(b *bytes.Buffer) {
	if d.AtMost == 1 {
		fmt.Fprintf(b, "\nworkers: %s\n", cmp.Or(d.Unspreadable, "one runs the whole pipeline, and others stand by"))
		return
	}
	fmt.Fprintf(b, "\nworkers: up to %d share the pipeline, and others stand by\n", d.AtMost)
	var list properties
	for _, h := range d.Hops {
		list.add("shuffle", h.String())
	}
	list.add("only in shard 0", strings.Join(d.ShardZero, ", "))
	if d.LatencyEpochs == 1 {
		list.add("latency", "1 epoch: no row changes shards")
	} else {
		list.add("latency", fmt.Sprintf("up to %d epochs: one, and one more for each consecutive shuffle", d.LatencyEpochs))
	}
	b.WriteString(table.Left(list))
}

func (h hopDescription) String() string {
	switch {
	case h.By != "key":
		return fmt.Sprintf("%s -> sink %s, to shard 0", h.From, h.To)
	case h.Combines:
		return fmt.Sprintf("%s -> %s, by key; rows are combined first, where that halves them", h.From, h.To)
	}
	return fmt.Sprintf("%s -> %s, by key", h.From, h.To)
}
