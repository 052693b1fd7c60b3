package committed

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// LookUpTimeout bounds requests that the pipeline can do without.
const LookUpTimeout = 2 * time.Second

// Log creates a pipeline's topics, and reads back what its epochs have committed to them.
type Log struct {
	// Raise converts the records of an older format. Package migrate sets it.
	Raise Raiser
	// RecordsOnly tells Raise that only the records of the splits topic will be used, so it need not read the changelog.
	RecordsOnly bool

	client      *client.Client
	plan        *plan.Plan
	logger      *slog.Logger
	atLeastOnce bool
	readOnly    bool // set in a preview
	shard       int

	seen *seenSet // the topics whose configs were reported or adjusted; shared with copies of the Log
}

// seenSet remembers keys. It is safe for concurrent use.
type seenSet struct {
	mu   sync.Mutex
	keys map[string]bool
}

// add adds a key, and reports whether it is new.
func (s *seenSet) add(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	isNew := !s.keys[key]
	s.keys[key] = true
	return isNew
}

// NewLog returns the log of the worker that runs the pipeline.
func NewLog(c *client.Client, p *plan.Plan, atLeastOnce bool, logger *slog.Logger) *Log {
	return &Log{client: c, plan: p, logger: logger, atLeastOnce: atLeastOnce, seen: &seenSet{keys: map[string]bool{}}}
}

// Preview returns a log that is safe to read while another process runs the pipeline.
func (l *Log) Preview() *Log {
	c := *l
	c.readOnly = true
	return &c
}

// mayIgnore reports whether a recovery scan can continue after err. A user who only previews a deployment need not have
// all of a worker's ACLs.
func (l *Log) mayIgnore(err error) bool {
	return l.readOnly && errors.Is(err, client.ErrNotAuthorized)
}

// RecordFunc receives or writes a record of one topic. A nil value is a tombstone.
type RecordFunc = func(partition int32, key, value []byte) error

// ReadTopic reads a topic's committed records, from an offset in each partition or from the log start if that is later.
// It stops when its position reaches the current high watermark.
//
// The last stable offset would not do as the end: commit markers reach partitions one by one, and the read must wait for
// a commit that the group's offsets already show. Waiting for the last record would not do either, since it may be a
// marker.
func (l *Log) ReadTopic(ctx context.Context, topic string, from []int64, do RecordFunc) error {
	return l.ReadWithOffsets(ctx, topic, from, func(partition int32, _ int64, key, value []byte) error { return do(partition, key, value) })
}

// readAheadBytes limits what a read fetches ahead. The client's default would be half of the memory that a worker may use
// besides its state.
const readAheadBytes = 16 << 20

// ReadWithOffsets is like ReadTopic, and also passes each record's offset.
func (l *Log) ReadWithOffsets(ctx context.Context, topic string, from []int64, do func(partition int32, offset int64, key, value []byte) error) error {
	all := logrange.Partitions(topic, len(from))
	starts, ends, err := l.bounds(ctx, all...)
	if err != nil {
		return err
	}
	first, last := make([]int64, len(all)), make([]int64, len(all))
	for i, tp := range all {
		first[i], last[i] = max(from[i], starts[tp]), ends[tp]
	}
	return l.ReadRange(ctx, topic, first, last, do)
}

// ReadRange reads the committed records of each partition i from exactly from[i] to at least until[i]. It fails with a
// *client.OffsetOutOfRangeError if some of the records have been deleted.
func (l *Log) ReadRange(ctx context.Context, topic string, from, until []int64, do func(partition int32, offset int64, key, value []byte) error) error {
	o := client.FetcherOptions{Isolation: client.ReadCommitted, MaxBytes: readAheadBytes / 2, BufferBytes: readAheadBytes}
	if l.readOnly {
		o.MaxWait = 10 * time.Millisecond // the records exist, and a long poll would hold up the connection
	}
	starts, ends := logrange.Offsets{}, logrange.Offsets{}
	for i, tp := range logrange.Partitions(topic, len(from)) {
		starts[tp], ends[tp] = from[i], until[i]
	}
	reader := logrange.Reader{Client: l.client, Options: o, End: logrange.MayPassEnd}
	return reader.Read(ctx, starts, ends, func(tp client.TopicPartition, r *client.Records) error {
		return do(tp.Partition, r.Offset, r.Key, r.Value)
	})
}

// Partitions returns the number of a topic's partitions, or client.ErrUnknownTopic.
func (l *Log) Partitions(ctx context.Context, topic string) (int, error) {
	t, err := l.client.DescribeTopic(ctx, topic)
	if err != nil {
		return 0, err
	}
	return len(t.Partitions), nil
}

// NeverWritten reports whether a topic has never had a record.
func (l *Log) NeverWritten(ctx context.Context, topic string) (bool, error) {
	n, err := l.Partitions(ctx, topic)
	if errors.Is(err, client.ErrUnknownTopic) {
		return true, nil
	}
	var ends map[client.TopicPartition]int64
	if err == nil {
		ends, err = l.client.ListOffsets(ctx, client.HighWatermark, logrange.Partitions(topic, n)...)
	}
	if l.mayIgnore(err) {
		return false, nil
	}
	return err == nil && !slices.ContainsFunc(slices.Collect(maps.Values(ends)), func(end int64) bool { return end > 0 }), err
}

// StartOf returns the position at which to open a split, or nil for the source's configured start. The configured start
// applies only while the source has read nothing: a partition that is added later is read from offset 0.
func (l *Log) StartOf(ctx context.Context, last *Epoch, source *dsl.Node, split string) ([]byte, error) {
	at := last.Positions.At(source, split)
	tp, isTopic := last.Topics.splits[SplitKey{source.Name, split}]
	if at.Known || at.Position != nil || !isTopic || !last.Positions.hasRead(source, tp.Topic) {
		return at.Position, nil
	}
	starts, err := l.client.ListOffsets(ctx, client.Earliest, tp)
	if err == nil && starts[tp] > 0 {
		err = &client.OffsetOutOfRangeError{Partition: tp, LogStart: starts[tp], End: -1}
	}
	return PositionOf(0), err
}

// LastCommitID returns the ID of the last commit, once no commit is pending.
func (l *Log) LastCommitID(ctx context.Context, last *Epoch) (string, error) {
	home := last.Home()
	at, err := l.client.FetchOffsets(ctx, l.plan.Graph.Name, true, home)
	return at[home].Metadata, err
}
