package topic

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/fetchpace"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/net/tracecontext"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// source reads topics. Its readers share a fetcher, so that one request per
// broker serves all partitions.
type source struct {
	node        string
	topics      topicname.Selection
	start       start
	decoders    openDecoders
	parts       []string // record metadata to read
	table       bool     // a record without a value deletes a row
	undeletable error    // see decoding
	intake      bool     // the topic is an intake
	client      *client.Client
	fetcher     *client.Fetcher
	refetcher   *refetcher
	// batchRows is the maximum number of rows per Read; see readRows.
	batchRows int
	env       connectors.Env
	skipping  skipping

	// See selection.go. Only Select and Splits use the first three.
	selects    func(topic string) bool
	listed     []*client.Topic
	splits     []connectors.Split
	partitions atomic.Pointer[[]client.TopicPartition]

	newTombstoneKeys func() (*tombstoneKeys, error) // nil if tombstones need no key columns from the source
	visibleWriters   sync.Map                       // the pipelines that have passed describeWriter

	transactions openTransactions // only Lag changes them
	waiting      waitingRecords

	bounded bool
	within  Range
	ends    atomic.Pointer[map[int32]int64] // by Split.Partition; see end
}

// openDecoders returns the decoders of a partition. keys may be nil.
type openDecoders func(ctx context.Context, topic string) (values codec.Decoder, keys *keyColumns, err error)

// Each partition holds one batch in memory, plus whatever its chain derives from it. So batches
// shrink as the partition count grows, down to minRows.
const (
	sourceRows = 64 << 10
	minRows    = 512
)

func (s *source) readRows() int {
	partitions := max(len(s.listedPartitions()), 1)
	return s.env.BatchRows(min(s.batchRows, max(sourceRows/partitions, minRows)), partitions)
}

// bufferBytes bounds the fetched, undecoded data of all partitions of a source.
const (
	bufferBytes = 32 << 20
	fetchBytes  = 8 << 20 // of one fetch
)

func newSource(env connectors.Env, node string, topics topicname.Selection, start start, batchRows int, decoders openDecoders) *source {
	connect := func() *client.Client { return client.New(Cluster(env), client.Options{Logger: env.Logger}) }
	c := connect()
	pacer, _ := connectors.Service[*fetchpace.Pacer](env)
	return &source{
		node: node, topics: topics, selects: topics.Has, start: start, decoders: decoders, parts: env.Record(), client: c, batchRows: batchRows, env: env,
		fetcher:   c.NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted, BufferBytes: bufferBytes, MaxBytes: fetchBytes, PartitionMaxBytes: fetchBytes, Pacer: pacer}),
		refetcher: &refetcher{connect: connect, turn: wait.NewLock()},
	}
}

// Open implements connectors.Source.
func (s *source) Open(ctx context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	tp := s.partitionOf(split)
	if tp.Topic == "" {
		return s.newWaitingReader(ctx, split, s.bounded)
	}
	offset, err := s.offset(ctx, tp, pos)
	if err != nil {
		return nil, err
	}
	until, err := s.end(ctx, tp)
	if err != nil {
		return nil, err
	}
	r, err := s.read(ctx, split, offset, until)
	if err != nil {
		return nil, err
	}
	if s.bounded && !s.within.StopAfter.IsZero() {
		r.stopAfterMs = s.within.StopAfter.UnixMilli()
	}
	return findingReader{r}, nil
}

// read returns a reader of the offsets [offset, until).
func (s *source) read(ctx context.Context, split connectors.Split, offset, until int64) (splitReader, error) {
	r, err := s.newReader(ctx, split)
	if err != nil {
		return splitReader{}, err
	}
	r.cursor = s.fetcher.OpenRange(s.partitionOf(split), offset, until)
	r.next = offset
	r.until = until
	return splitReader{r, s}, nil
}

// newReader returns a reader that can decode, but has no cursor.
func (s *source) newReader(ctx context.Context, split connectors.Split) (*reader, error) {
	tp := s.partitionOf(split)
	d, keys, err := s.decoders(ctx, tp.Topic)
	if err != nil {
		return nil, err
	}
	r := &reader{table: s.table, undeletable: s.undeletable, intake: s.intake, parts: newParts(s.parts, tp), decoder: d, keys: keys, batchRows: s.readRows(), stopAfterMs: math.MaxInt64}
	if s.newTombstoneKeys != nil {
		if r.tombstones, err = s.newTombstoneKeys(); err != nil {
			return nil, err
		}
	}
	r.usualRows = r.batchRows
	r.outdated = s.skipping.records(tp.Topic)
	r.changes, _ = d.(codec.ChangeDecoder)
	r.messages, _ = d.(codec.MessageDecoder)
	r.unpacker, _ = d.(codec.Unpacker)
	if nullable, ok := d.(interface{ TakesNull() bool }); ok {
		r.takesNull = nullable.TakesNull()
	}
	if _, forwarded := connectors.Service[connector.ForwardedTopics](s.env); forwarded {
		r.kept = newKeptRecords(split.Partition, int32(len(s.listedPartitions())))
	}
	if _, keeps := connectors.Service[connector.KeepKeys](s.env); keeps {
		r.recordKeys = new(connector.RecordKeys)
	}
	r.propagators, _ = tracecontext.FromEnv()
	r.pos = columnar.Positions{Source: s.node, Split: split.ID, Partition: split.Partition}
	return r, nil
}

// offset decodes a position, or looks up the configured start if it is empty.
func (s *source) offset(ctx context.Context, tp client.TopicPartition, pos []byte) (int64, error) {
	if len(pos) == 8 {
		return int64(binary.BigEndian.Uint64(pos)), nil
	}
	if len(pos) != 0 {
		return 0, fmt.Errorf("position %x of %s is not an offset (8 bytes)", pos, tp)
	}
	if from, ok := s.within.From[s.number(tp)]; ok {
		return from, nil
	}
	var found map[client.TopicPartition]int64
	var err error
	if s.start.at.IsZero() {
		found, err = s.client.ListOffsets(ctx, s.start.spec(), tp)
	} else {
		found, err = s.client.FindTime(ctx, s.start.at.UnixMilli(), tp)
	}
	if err != nil {
		return 0, fmt.Errorf("find where to start in %s: %w", tp, err)
	}
	return found[tp], nil
}

func (s start) spec() client.OffsetSpec {
	switch {
	case s.latest:
		return client.LastStable
	case !s.at.IsZero():
		return client.AtTimestamp(s.at.UnixMilli())
	}
	return client.Earliest
}

// Close implements connectors.Source. Readers are closed with it.
func (s *source) Close() error { return errors.Join(s.fetcher.Close(), s.refetcher.close()) }
