package infer

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/framed"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/log/client"
)

var errSampleFull = errors.New("the sample is full")

// Compacted reports whether a topic keeps only the last record of each key.
func Compacted(ctx context.Context, cl *client.Client, topic string) (bool, error) {
	configs, err := cl.TopicConfigs(ctx, topic)
	return strings.Contains(configs["cleanup.policy"], "compact"), err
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
		kept := Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Partition: tp.Partition, Offset: r.Offset, TimeMs: r.Timestamp}
		keySchema, valueSchema := framed.Headers(&r.Record)
		kept.KeySchema, kept.ValueSchema = bytes.Clone(keySchema), bytes.Clone(valueSchema)
		records = append(records, kept)
		return nil
	})
	if errors.Is(err, errSampleFull) {
		return records, false, nil
	}
	return records, true, err
}
