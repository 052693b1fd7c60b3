package dataflow

import (
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
)

// chainBound tells whether someone has stated how far the rows of a chain can be out of order. It lists the sources of
// those rows that do not state it themselves. Such a source takes its bound from the pipeline that writes its topic.
type chainBound []writerBound

type writerBound struct {
	source *dsl.Node
	given  *atomic.Bool // a split of the source has had a watermark header with a bound
}

// boundOf returns the bound of a chain that begins at head.
func (b *Builder) boundOf(head *dsl.Node) (bound chainBound) {
	for _, source := range b.env.Plan.SourcesWithoutBound(head) {
		if b.link != nil && source != head && b.env.Plan.SourceTopics(source) != "" {
			continue // only another shard may have seen the headers
		}
		if b.writerBounds[source] == nil {
			b.writerBounds[source] = new(atomic.Bool)
		}
		bound = append(bound, writerBound{source, b.writerBounds[source]})
	}
	return bound
}

// watchWriterBound makes a split report its writer's bound, if its source needs that.
func (b *Builder) watchWriterBound(t *splitTask, at Split) {
	given := b.writerBounds[t.node]
	if given == nil || t.assigner == nil {
		return
	}
	t.assigner.writerBound = given
	if at.Hold.Pipeline != "" && givesBound(at.Hold.Order) {
		given.Store(true)
	}
}

// missingAt returns a source whose rows have no bound, or nil.
func (c chainBound) missingAt() *dsl.Node {
	for _, w := range c {
		if !w.given.Load() {
			return w.source
		}
	}
	return nil
}

// givesBound reports whether a watermark header gives a bound to a source that reads a stream.
func givesBound(o sinkwatermark.Order) bool {
	return o.Flags&(sinkwatermark.NoBound|sinkwatermark.Table) == 0
}
