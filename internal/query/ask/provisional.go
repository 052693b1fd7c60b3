package ask

import (
	"context"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

// dropped is the equal provisional rows that one epoch has found outdated.
type dropped struct {
	before []int64 // by partition: where the topic ended then
	count  uint64
}

// findDropped sets t.dropped, as far as it concerns the query's range, and t.untagged.
func (p *Plan) findDropped(ctx context.Context, described *client.Topic) error {
	t := p.topic
	all, err := t.outputs.ReadOutdated(ctx, t.client, t.name)
	if err != nil {
		return err
	}
	for _, o := range all {
		before, applies := t.offsets(&o.Before, described)
		if !applies {
			continue
		}
		if t.dropped == nil {
			t.dropped = map[uint64][]dropped{}
		}
		for rows := range o.All() {
			t.dropped[rows.Hash] = append(t.dropped[rows.Hash], dropped{before, rows.Count})
		}
	}
	if t.sink.Untagged != nil {
		_, t.untagged = t.offsets(t.sink.Untagged, described)
	}
	t.untagged = t.untagged || !t.sink.Tagged && t.sink.Bounded
	if t.untagged && !t.sink.Table && t.sink.Windows != "" && t.sink.Key == nil {
		p.notef("the rows of %s have no stable key, so outdated results of earlier runs can be among them", p.q.Source)
	}
	return nil
}

// dropping leaves out as many records of each hash as were outdated. Which of them does not matter, since their
// rows are equal. It belongs to one run, and is safe for concurrent use.
type dropping struct {
	tags string // the column with the header

	mu    sync.Mutex
	left  map[uint64][]dropped
	taken map[[2]int64]bool // by partition and offset, since a batch with a failure is read again
}

func newDropping(all map[uint64][]dropped, tags string) *dropping {
	d := &dropping{tags: tags, left: make(map[uint64][]dropped, len(all)), taken: map[[2]int64]bool{}}
	for hash, rows := range all {
		d.left[hash] = slices.Clone(rows)
	}
	return d
}

// keep removes the outdated rows from sel.
func (d *dropping) keep(b *columnar.Batch, sel []int32, partitions, offsets []int64) []int32 {
	tags := b.Cols[b.Schema.Index(d.tags)].(*array.String)
	if tags.NullN() == tags.Len() {
		return sel
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(sel, func(row int32) bool {
		if tags.IsNull(int(row)) {
			return false
		}
		hash, ok := connector.ParseProvisional(tags.Value(int(row)))
		return ok && d.take(hash, partitions[row], offsets[row])
	})
}

// take reports whether a record is outdated, and counts it.
func (d *dropping) take(hash uint64, partition, offset int64) bool {
	place := [2]int64{partition, offset}
	for i, rows := range d.left[hash] {
		if !d.taken[place] && rows.count > 0 && partition < int64(len(rows.before)) && offset < rows.before[partition] {
			d.left[hash][i].count--
			d.taken[place] = true
		}
	}
	return d.taken[place]
}

// unmatched reports whether an outdated record has not been found.
func (d *dropping) unmatched() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, all := range d.left {
		if slices.ContainsFunc(all, func(rows dropped) bool { return rows.count > 0 }) {
			return true
		}
	}
	return false
}

// noteUnmatched warns if the outdated records that were not found may be among those without a header.
func (r *run) noteUnmatched() {
	switch {
	case r.dropping == nil || !r.topic.untagged || !r.dropping.unmatched():
	case r.sink().Key == nil:
		r.note("figures can be wrong: results that an earlier run wrote when its input ended are outdated, and can count twice; if the input is still whole, use " + r.rewindAll())
	default:
		r.note("results that an earlier run wrote when its input ended are outdated; each is left out only if its key was written again")
	}
}
