package infer

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/schemas/framed"
)

var errSampleFull = errors.New("the sample is full")

// Compacted reports whether a topic keeps only the last record of each key.
func Compacted(ctx context.Context, cl *client.Client, topic string) (bool, error) {
	configs, err := cl.TopicConfigs(ctx, topic)
	return strings.Contains(configs["cleanup.policy"], "compact"), err
}

// HoldsTable reports whether a pipeline would take a topic with these records for the topic of a table.
func HoldsTable(records []Record, compacted bool) bool {
	contents := contentsOf(records)
	return contents.IsTable() || contents == "" && compacted
}

func contentsOf(records []Record) (contents sinkwatermark.Contents) {
	for _, r := range records {
		contents = contents.Then(r.Contents)
	}
	return contents
}

// Table is like Topic, for the topic of a table. The key is that of the writer's headers, or else the records' key.
func Table(ctx context.Context, name string, records []Record, whole bool) (*Source, error) {
	s, err := guess(&sample{topic: name, records: slices.DeleteFunc(slices.Clone(records), isTombstone), whole: whole})
	if err != nil {
		return nil, err
	}
	if s.Key == nil {
		s.keyBy(contentsOf(records))
	}
	return s, s.Check(ctx)
}

func (s *Source) keyBy(contents sinkwatermark.Contents) {
	format, key := contents.Key()
	if format != sinkwatermark.TextKeys || key == nil || slices.ContainsFunc(key, func(name string) bool { return s.column(name) == nil }) {
		key = []string{s.FreeName("record_key")}
		s.Record = append(s.Record, connectors.Option{Name: key[0], Value: "key"})
	}
	s.Key, s.Time = key, nil // a table's rows are in no order of time
}

// HasSubject reports whether the registry has a schema for a topic's values.
func HasSubject(ctx context.Context, registry codec.Registry, topic string) bool {
	_, err := registry.Version(ctx, codec.Env{Topic: topic}.Subject(), codec.Latest)
	return err == nil
}

// Bounds returns the first offsets of a topic, and its committed ends.
func Bounds(ctx context.Context, cl *client.Client, topic string) (starts, ends logrange.Offsets, err error) {
	t, err := cl.DescribeTopic(ctx, topic)
	if err != nil {
		return nil, nil, err
	}
	all := logrange.Partitions(topic, len(t.Partitions))
	return logrange.Bounds(ctx, cl, client.LastStable, all...)
}

// FirstRecords returns a topic's first records, and whether it has no others.
func FirstRecords(ctx context.Context, cl *client.Client, topic string) (records []Record, whole bool, err error) {
	starts, ends, err := Bounds(ctx, cl, topic)
	if err != nil {
		return nil, false, err
	}
	return ReadRecords(ctx, cl, starts, ends)
}

// sampleFetchBytes keeps a small sample from fetching much more than it needs.
const sampleFetchBytes = 128 << 10

// ReadRecords returns the committed records between offsets, up to the size of a sample, and whether those are all.
func ReadRecords(ctx context.Context, cl *client.Client, from, to logrange.Offsets) (records []Record, whole bool, err error) {
	size := 0
	reader := logrange.Reader{Client: cl, Options: client.FetcherOptions{Isolation: client.ReadCommitted, MaxWait: time.Millisecond, PartitionMaxBytes: sampleFetchBytes}}
	err = reader.Read(ctx, from, to, func(tp client.TopicPartition, r *client.Records) error {
		if len(records) == SampleRecords || size >= SampleBytes {
			return errSampleFull
		}
		size += len(r.Key) + len(r.Value)
		kept := Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Topic: tp.Topic, Partition: tp.Partition, Offset: r.Offset, TimeMs: r.Timestamp}
		keySchema, valueSchema := framed.Headers(&r.Record)
		kept.KeySchema, kept.ValueSchema = bytes.Clone(keySchema), bytes.Clone(valueSchema)
		for all := r.Headers(); all.Next(); {
			kept.Contents = kept.Contents.Then(sinkwatermark.ContentsIn(all.Key, all.Value))
		}
		records = append(records, kept)
		return nil
	})
	if errors.Is(err, errSampleFull) {
		return records, false, nil
	}
	return records, true, err
}
