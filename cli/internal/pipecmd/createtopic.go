package pipecmd

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/onengine/infer"
	"github.com/millrace/millrace/log/client"
)

// guessTopic guesses from a topic's first records. Without any, it takes the topic's subject, which name
// may also be.
func guessTopic(ctx context.Context, cl *client.Client, registry codec.Registry, name string) (source *infer.Source, err error) {
	records, whole, err := sampleTopic(ctx, cl, name)
	if topic, ok := strings.CutSuffix(name, "-value"); ok && errors.Is(err, client.ErrUnknownTopic) && hasSubject(ctx, registry, topic) {
		name = topic
		records, whole, err = sampleTopic(ctx, cl, name)
	}
	switch empty := err == nil && len(records) == 0 || errors.Is(err, client.ErrUnknownTopic); {
	case empty && hasSubject(ctx, registry, name) || err == nil && infer.Framed(records):
		source, err = infer.Registered(ctx, registry, name, records, whole, isCompacted(ctx, cl, name))
	case err != nil:
		return nil, err
	default:
		source, err = infer.Topic(name, records, whole)
	}
	if err != nil && !errors.Is(err, codec.ErrTransient) {
		err = term.Usage(err)
	}
	return source, err
}

// isCompacted is also false if the user may not read the topic's configuration.
func isCompacted(ctx context.Context, cl *client.Client, topic string) bool {
	configs, _ := cl.TopicConfigs(ctx, topic)
	return strings.Contains(configs["cleanup.policy"], "compact")
}

func hasSubject(ctx context.Context, registry codec.Registry, topic string) bool {
	_, err := registry.Version(ctx, codec.Env{Topic: topic}.Subject(), codec.Latest)
	return err == nil
}

var errSampleFull = errors.New("the sample is full")

// sampleTopic returns a topic's first records, and whether it has no others.
func sampleTopic(ctx context.Context, cl *client.Client, topic string) (records []infer.Record, whole bool, err error) {
	size := 0
	all := remote.Selection{From: "start", Partition: -1}
	err = all.Scan(ctx, cl, topic, func(tp client.TopicPartition, r *client.Records) error {
		if len(records) == infer.SampleRecords || size >= infer.SampleBytes {
			return errSampleFull
		}
		size += len(r.Key) + len(r.Value)
		kept := infer.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Partition: tp.Partition, Offset: r.Offset, TimeMs: r.Timestamp}
		for h := r.Headers(); h.Next(); {
			switch string(h.Key) {
			case codec.KeySchemaHeader:
				kept.KeySchema = bytes.Clone(h.Value)
			case codec.ValueSchemaHeader:
				kept.ValueSchema = bytes.Clone(h.Value)
			}
		}
		records = append(records, kept)
		return nil
	}, nil)
	if errors.Is(err, errSampleFull) {
		return records, false, nil
	}
	return records, true, err
}
