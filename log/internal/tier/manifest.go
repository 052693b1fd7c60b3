package tier

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/field"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// A manifest is one frame of this kind. Its payload has the fields of metadata records:
//
//	number | time | index of the image | count | records | a chain for each partition
//
// The chains are ordered by topic name and partition.
const kindManifest = "BKUP"

// backedUp lists the records that a manifest takes. A type stays out of the bucket until it is added
// here. The authority and the invitations must stay out: they would let a reader join the cluster.
var backedUp = []meta.RecordType{
	meta.TypeCluster, meta.TypeFeature, meta.TypeBroker, meta.TypeNode, meta.TypeNodeRemoval, meta.TypeRecovery,
	meta.TypeTopic, meta.TypeTopicRemoval, meta.TypePartition, meta.TypeConfig, meta.TypeGroupConfig,
	meta.TypeProducerIDBlock, meta.TypeClientQuota, meta.TypeScramCredential, meta.TypeACL,
	meta.TypeTier, meta.TypeTierState, meta.TypeTierPurge, meta.TypeBackup,
}

// BackupName identifies a backup. Two have the same Number only if a deposed controller wrote one.
type BackupName struct{ Number, TimeMs int64 }

// Time returns the instant that the backup shows.
func (n BackupName) Time() time.Time { return time.UnixMilli(n.TimeMs).UTC() }

// name returns the last part of the manifest's key.
func (n BackupName) name() string { return fmt.Sprintf("%012d-%d", n.Number, n.TimeMs) }

func parseBackupName(name string) (n BackupName, ok bool) {
	_, err := fmt.Sscanf(name, "%d-%d", &n.Number, &n.TimeMs)
	return n, err == nil && n.name() == name && n.Number > 0
}

func (n BackupName) compare(other BackupName) int {
	return cmp.Or(cmp.Compare(n.Number, other.Number), cmp.Compare(n.TimeMs, other.TimeMs))
}

// Manifest describes a cluster at one instant.
type Manifest struct {
	BackupName
	// Image has neither an authority nor invitations once it has been stored.
	Image *meta.Image
	// Chains has every partition of Image.
	Chains map[meta.PartitionRef]BackupChain
}

func (m *Manifest) encode() []byte {
	var e field.Encoder
	e.Varint(m.Number)
	e.Varint(m.TimeMs)
	e.Uvarint(m.Image.Index())
	records := slices.DeleteFunc(m.Image.Records(), func(r meta.Record) bool { return !slices.Contains(backedUp, r.Type()) })
	field.EncodeList(&e, records, func(r meta.Record) { e.B = meta.AppendRecord(e.B, r) })
	for ref := range partitionsOf(m.Image) {
		m.Chains[ref].encode(&e)
	}
	return segment.AppendFrame(nil, kindManifest, e.B)
}

func decodeManifest(frame []byte) (*Manifest, error) {
	payload, err := segment.ParseFrame(frame, kindManifest)
	if err != nil {
		return nil, err
	}
	d := &field.Decoder{B: payload}
	m := &Manifest{BackupName: BackupName{d.Varint(), d.Varint()}, Chains: map[meta.PartitionRef]BackupChain{}}
	if m.Image, err = decodeImage(d); err != nil {
		return nil, err
	}
	for ref := range partitionsOf(m.Image) {
		m.Chains[ref] = decodeBackupChain(d)
	}
	if len(d.B) > 0 {
		d.Fail("bytes after the last chain")
	}
	if d.Err != nil {
		return nil, fmt.Errorf("%w: %w", segment.ErrDamaged, d.Err)
	}
	return m, nil
}

func decodeImage(d *field.Decoder) (*meta.Image, error) {
	index := d.Uvarint()
	var records []meta.Record
	for range d.Uvarint() {
		r, rest, err := meta.DecodeRecord(d.B)
		switch {
		case errors.Is(err, meta.ErrUnknownRecord):
			return nil, fmt.Errorf("%w: %w", segment.ErrNewer, err)
		case err != nil:
			return nil, fmt.Errorf("%w: %w", segment.ErrDamaged, err)
		case !slices.Contains(backedUp, r.Type()):
			return nil, fmt.Errorf("%w: no backup has a record of type %d", segment.ErrDamaged, r.Type())
		}
		records, d.B = append(records, r), rest
	}
	im, err := meta.NewImage().Apply(index, records)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", segment.ErrDamaged, err)
	}
	if err := im.CheckLevel(); err != nil {
		return nil, fmt.Errorf("%w: %w", segment.ErrNewer, err)
	}
	if im.Tier() == nil {
		return nil, fmt.Errorf("%w: its metadata has no tier", segment.ErrDamaged)
	}
	return im, nil
}

func (c BackupChain) encode(e *field.Encoder) {
	for _, v := range [...]int64{c.Start, c.End, c.Bytes, int64(c.LeaderEpoch), c.HorizonStamp, c.LastFrom, c.LastBytes} {
		e.Varint(v)
	}
	e.Uvarint(c.Last)
	e.Uvarint(c.Previous)
}

func decodeBackupChain(d *field.Decoder) (c BackupChain) {
	c.Start = d.Ranged(0, math.MaxInt64)
	c.End = d.Ranged(c.Start, math.MaxInt64)
	c.Bytes = d.Varint()
	c.LeaderEpoch = d.Int32()
	c.HorizonStamp = d.Varint()
	c.LastFrom = d.Ranged(0, c.End)
	c.LastBytes = d.Varint()
	c.Last = d.Uvarint()
	c.Previous = d.Uvarint()
	return c
}

// partitionsOf yields all partitions, by topic name and number.
func partitionsOf(im *meta.Image) iter.Seq2[meta.PartitionRef, *meta.Partition] {
	return func(yield func(meta.PartitionRef, *meta.Partition) bool) {
		for t := range im.Topics() {
			for _, p := range t.Partitions {
				if !yield(meta.PartitionRef{Topic: t.ID, Index: p.Index}, p) {
					return
				}
			}
		}
	}
}
