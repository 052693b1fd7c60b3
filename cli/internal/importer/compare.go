package importer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/record"
)

// maxUnexplained bounds the keys that a comparison holds, to about 25 MB. More keys take more passes.
const maxUnexplained = 400_000

// comparison is one pass over a partition on both sides.
//
// Each side compacts at its own pace, so one may lack a record that is aborted, a marker, a tombstone, without a key, or
// followed by another of its key. The last shows only later, so the record's key is held until then.
type comparison struct {
	*partition
	end         int64                  // records from here on only explain earlier ones
	unexplained map[xxh3.Uint128]int64 // by key, the offset of a record that one side lacks
}

// compareRecords returns a difference between the stable records that both sides should have, from an offset on.
func (im *Importer) compareRecords(ctx context.Context, p *partition, from int64, maxKeys int) error {
	from = max(from, p.from.start, p.to.start)
	for end := min(p.from.stable, p.to.stable); from < end; {
		c := &comparison{p, end, map[xxh3.Uint128]int64{}}
		source := &cursor{im: im, side: im.source, replica: p.from, compacted: p.topic.compacted(), offset: from}
		target := &cursor{im: im, side: im.target, replica: p.to, compacted: p.topic.compacted(), offset: from}
		if err := c.run(ctx, source, target, maxKeys); err != nil {
			return err
		}
		from = c.end
	}
	return nil
}

// run merges the batches of both sides, which keep their base offsets in compaction. It lowers end once it holds maxKeys.
func (c *comparison) run(ctx context.Context, source, target *cursor, maxKeys int) error {
	for {
		limit := c.end
		if len(c.unexplained) > 0 {
			limit = math.MaxInt64
		}
		if err := cmp.Or(source.load(ctx, limit), target.load(ctx, limit)); err != nil {
			return err
		}
		base := min(source.base(), target.base())
		if base >= limit {
			break
		}
		if len(c.unexplained) >= maxKeys {
			c.end = min(c.end, base)
		}
		if err := c.compare(source.take(base), target.take(base), max(source.start, target.start)); err != nil {
			return err
		}
	}
	maps.DeleteFunc(c.unexplained, func(_ xxh3.Uint128, offset int64) bool { return offset < max(source.start, target.start) })
	if len(c.unexplained) > 0 {
		return c.oneSided(slices.Min(slices.Collect(maps.Values(c.unexplained))))
	}
	return nil
}

// compare compares two batches of one base offset, from start on. One may be the zero batch.
func (c *comparison) compare(a, b batch, start int64) error {
	if len(c.unexplained) == 0 && a.equals(b) {
		return nil
	}
	fromSource, sourceErr := a.digests()
	fromTarget, targetErr := b.digests()
	if err := cmp.Or(sourceErr, targetErr); err != nil {
		return fmt.Errorf("read the records of %s: %w", &c.from, err)
	}
	all := append(fromSource, fromTarget...)
	slices.SortFunc(all, func(x, y digest) int { return cmp.Compare(x.offset, y.offset) })
	for i := 0; i < len(all); i++ {
		d := all[i]
		if d.replaces {
			delete(c.unexplained, d.key)
		}
		switch {
		case d.offset < start || d.offset >= c.end:
		case i+1 < len(all) && all[i+1] == d:
			i++
		case i+1 < len(all) && all[i+1].offset == d.offset:
			return c.differs("has different records at offset %d", d.offset)
		case !c.topic.compacted():
			return c.oneSided(d.offset)
		case d.replaces && !d.tombstone:
			c.unexplained[d.key] = d.offset
		}
	}
	return nil
}

func (c *comparison) oneSided(offset int64) error {
	return c.differs("has a record at offset %d on one side only", offset)
}

// batch is a batch and the outcome of its transaction.
type batch struct {
	header  record.Header
	raw     []byte
	aborted bool
}

// equals compares all that an import keeps, without decompressing.
func (b batch) equals(other batch) bool {
	kept := func(h record.Header) record.Header {
		h.LeaderEpoch, h.CRC = 0, 0
		h.ProducerID |= clusterapi.ImportedProducer
		return h
	}
	return b.aborted == other.aborted && kept(b.header) == kept(other.header) && bytes.Equal(b.raw[record.HeaderSize:], other.raw[record.HeaderSize:])
}

// digest stands for a record.
type digest struct {
	offset, timestamp  int64
	key, content       xxh3.Uint128
	aborted, tombstone bool
	replaces           bool // compaction removes the earlier records of its key
}

func (b batch) digests() (all []digest, err error) {
	if b.header.Count == 0 {
		return nil, nil
	}
	var content []byte
	add := func(field []byte) { content = append(binary.AppendUvarint(content, uint64(len(field))), field...) }
	err = record.Each(b.raw, func(r *record.Record) bool {
		content = content[:0]
		add(r.Value)
		for headers := r.Headers(); headers.Next(); {
			add(headers.Key)
			add(headers.Value)
		}
		all = append(all, digest{
			offset: r.Offset, timestamp: r.Timestamp, key: xxh3.Hash128(r.Key), content: xxh3.Hash128(content),
			aborted: b.aborted, tombstone: r.Value == nil, replaces: r.Key != nil && !b.aborted && !b.header.Control(),
		})
		return true
	})
	return all, err
}
