package tier

import (
	"context"
	"errors"
	"io/fs"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
)

// A chain's last object is replaced rather than continued while it is small. Otherwise a trickle would leave
// a hundred thousand objects a year.
const (
	smallObjectBytes = 1 << 20
	// maxRewrite bounds what is uploaded again, as a multiple of what is new.
	maxRewrite = 8
	// tinyObjectBytes is exempt from that bound, since such an upload costs little more than its request.
	tinyObjectBytes = 8 << 10
)

var (
	errNewLeader = errors.New("its leader has changed, or it was created or deleted, during the backup")
	errOvertaken = errors.New("its records were deleted during their upload")
)

// BackupChain is the copy of a partition's local log in a backup. It follows the log as a replica
// does, but is never compacted or truncated: it starts anew instead.
type BackupChain struct {
	// Start and End bound the offsets. Start is the log start, or the end of the tier.
	Start, End int64
	// Bytes is at least the size of its objects.
	Bytes int64
	// LeaderEpoch is the one in which it last grew, and HorizonStamp the log's when it started.
	LeaderEpoch  int32
	HorizonStamp int64
	// Last is the ID of the object that ends at End, or 0. The others are that object's Previous, From and Size.
	Last, Previous      uint64
	LastFrom, LastBytes int64
}

// chainWriter extends a partition's chain in one leader epoch. The log must not be compacted meanwhile.
type chainWriter struct {
	Source
	backups *Backups
	number  int64 // of the backup
	chain   BackupChain
	// hurried continues even a small object. On a slow link, replacing hundreds would never fit into a pin.
	hurried bool
}

// align makes the chain a prefix of the log from start to end, if need be an empty one.
func (w *chainWriter) align(start, end int64) {
	c := &w.chain
	// A lone node that does not sync can lose its tail without an election.
	diverged := w.UncleanEpoch > c.LeaderEpoch || c.End > end || w.Log.Replica().EpochBefore(c.End) > c.LeaderEpoch
	if diverged || start < c.Start || !w.continues(start, c.End) {
		w.restart(start)
	}
	c.Start = start
}

// continues reports whether the log can continue the chain's records from start to offset. Below the
// horizon, the chain may have a value or a transaction whose tombstone or marker is gone.
func (w *chainWriter) continues(start, offset int64) bool {
	h := w.Log.Replica().Horizon()
	return offset > start && (offset >= h.Offset || h.Stamp == w.chain.HorizonStamp)
}

func (w *chainWriter) restart(at int64) {
	w.chain = BackupChain{Start: at, End: at, LeaderEpoch: w.LeaderEpoch, HorizonStamp: w.Log.Replica().Horizon().Stamp}
}

// shrink restarts a chain that has twice the size of the log. Objects below Start do not count.
func (w *chainWriter) shrink(ctx context.Context) error {
	limit := max(2*w.Log.Size(), smallObjectBytes)
	if w.chain.Bytes <= limit {
		return nil
	}
	objects, err := w.backups.objects(ctx, w.Partition, w.chain, w.number)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	w.chain.Bytes = 0
	for _, o := range objects {
		w.chain.Bytes += o.Size
	}
	if err != nil || w.chain.Bytes > limit {
		w.restart(w.chain.Start)
	}
	return nil
}

// extend uploads the batches below upTo, which are committed. After an error the chain is still valid.
func (w *chainWriter) extend(ctx context.Context, upTo int64) error {
	for c := w.withoutSmallObject(); w.chain.End < upTo; w.chain = c {
		d, err := newDraft(w.Log, w.Topic, &meta.TierState{End: c.End, Last: c.Last}, maxObjectBytes, upTo)
		if err == nil && w.Log.LogStart() > c.End { // the draft may cover a gap
			return errOvertaken
		}
		if err == nil {
			err = w.upload(ctx, d)
		}
		switch {
		case ctx.Err() != nil: // the log may no longer have been pinned
			return context.Cause(ctx)
		case !w.leads():
			return errNewLeader
		case err != nil && w.Log.LogStart() > c.End:
			return errOvertaken
		case err != nil:
			return err
		}
		c = BackupChain{Start: c.Start, End: d.To, Bytes: c.Bytes + d.Size, LeaderEpoch: w.LeaderEpoch, HorizonStamp: c.HorizonStamp,
			Last: d.ID, Previous: d.Previous, LastFrom: d.From, LastBytes: d.Size}
	}
	return nil
}

func (w *chainWriter) upload(ctx context.Context, d *draft) error {
	f := w.backups.folder(w.backups.chainDir(w.Partition), w.number)
	err := d.upload(ctx, f)
	if err != nil && ctx.Err() == nil {
		_ = f.store.delete(ctx, f.key(d.Object)) // no garbage is collected while backups fail
	}
	return err
}

// withoutSmallObject returns what the next object continues.
func (w chainWriter) withoutSmallObject() BackupChain {
	switch c := &w.chain; {
	case c.LastBytes >= smallObjectBytes, w.hurried:
	case c.LastBytes >= max(maxRewrite*w.Log.BytesFrom(c.End), tinyObjectBytes):
	case c.LastFrom <= c.Start:
		w.restart(c.Start)
	case w.continues(c.Start, c.LastFrom):
		c.End, c.Last = c.LastFrom, c.Previous
		c.Bytes -= c.LastBytes
	}
	return w.chain
}

// Source is a partition that the node leads, in one leader epoch.
type Source struct {
	Partition                 meta.PartitionRef
	Topic                     string
	LeaderEpoch, UncleanEpoch int32
	Log                       *storage.Log
	Leader                    SourceLeader
}

// SourceLeader is a partition's leader, as far as a backup needs it.
type SourceLeader interface {
	// Leads reports whether that leader epoch lasts.
	Leads(epoch int32) bool
	HighWatermark() int64
	WaitCommitted(ctx context.Context, offset int64) error
	// Pin makes compaction, retention and DeleteRecords wait until unpin is called.
	Pin(ctx context.Context) (unpin func(), err error)
}

func (s Source) leads() bool { return s.Leader.Leads(s.LeaderEpoch) }

// chainStart returns where the chain of a log begins, which is not before the end of its tier.
func chainStart(im *meta.Image, ref meta.PartitionRef, logStart int64) int64 {
	if t := im.Topic(ref.Topic); t != nil && t.Tier(ref.Index) != nil {
		return max(logStart, t.Tier(ref.Index).End)
	}
	return logStart
}
