package deadletter

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/operators/columnar"
)

// Letter is an error row in a topic; see dsl.ErrorSchema.
type Letter struct {
	Stamp   Stamp
	Written time.Time
	// Unreadable is set if the record is no error row in the sink's format. The fields below are then empty.
	Unreadable bool

	Node, Cause   string
	Source, Split string // empty if the row does not come from a single source record
	Offset        int64
	Time          *int64 // the error row's column `time`, in microseconds
	Key, Raw      []byte
	Row           string // JSON, or empty
}

// RecordID returns an ID that all letters of one source record share. It also covers the record's bytes, since rows of a
// file can share their line.
func (l *Letter) RecordID() string {
	sum := sha256.Sum256(append(fmt.Appendf(nil, "%q %d ", l.Split, l.Offset), l.Raw...))
	return hex.EncodeToString(sum[:12])
}

// Topic is a topic that a sink writes dead letters to.
type Topic struct {
	Name string

	client  *client.Client
	decoder codec.Decoder
	read    map[int32]int64 // by partition, the offset at which the next Read begins
}

// OpenTopics returns the dead-letter topics of a pipeline. They need not exist.
func OpenTopics(ctx context.Context, c *client.Client, p *plan.Plan, env func(*dsl.Node) connectors.Env) (topics []*Topic, err error) {
	seen := map[string]bool{}
	for _, sink := range p.Graph.Nodes {
		if !plan.WritesDeadLetters(sink) {
			continue
		}
		names, err := topicsOf(ctx, c, sink)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			d, err := openDecoder(ctx, sink, env(sink).Codec(name))
			if err != nil {
				return nil, fmt.Errorf("sink %s: read its format %s: %w", sink.Name, sink.Format.Name, err)
			}
			if !seen[name] {
				seen[name], topics = true, append(topics, &Topic{Name: name, client: c, decoder: d, read: map[int32]int64{}})
			}
		}
	}
	return topics, nil
}

func topicsOf(ctx context.Context, c *client.Client, sink *dsl.Node) (names []string, err error) {
	if sink.Sink.TopicPrefix == "" {
		return []string{sink.Sink.Topic}, nil
	}
	all, err := c.ListTopics(ctx)
	for _, t := range all {
		if topicname.InFamily(t.Name, sink.Sink.TopicPrefix) {
			names = append(names, t.Name)
		}
	}
	return names, err
}

func openDecoder(ctx context.Context, sink *dsl.Node, env codec.Env) (codec.Decoder, error) {
	f, ok := codec.Lookup(sink.Format.Name)
	if !ok || f.NewDecoder == nil {
		return nil, errors.New("no source can decode it")
	}
	d, err := f.NewDecoder(dsl.ErrorSchema, []string{"node", "cause", "source", "split", "offset", "time", "key", "raw", "row"}, sink.Format.Config)
	if err != nil {
		return nil, err
	}
	return d, codec.Open(ctx, d, env)
}

// Read calls do for the letters that have been committed since the last call, up to an end of each partition.
func (t *Topic) Read(ctx context.Context, until client.OffsetSpec, do func(*Letter)) error {
	partitions, err := t.client.Partitions(ctx, t.Name)
	for p := int32(0); p < partitions && err == nil; p++ {
		t.read[p], err = readPartition(ctx, t.client, client.TopicPartition{Topic: t.Name, Partition: p}, t.read[p], until, func(r *record.Record) error {
			l, err := t.decode(ctx, r)
			if err == nil {
				do(l)
			}
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("read the dead letters in %s: %w", t.Name, err)
	}
	return nil
}

// decode decodes a letter. It returns an error only for a failure that is not the record's fault; an invalid record
// yields an Unreadable letter.
func (t *Topic) decode(ctx context.Context, r *record.Record) (_ *Letter, err error) {
	if messages, ok := t.decoder.(codec.MessageDecoder); ok && r.Value != nil {
		if err = messages.DecodeMessage(ctx, &codec.Message{Key: r.Key, Value: r.Value}); err != nil && codec.Halts(err) {
			return nil, err
		}
	} else if r.Value != nil {
		err = t.decoder.Decode(r.Value)
	}
	l, b := &Letter{Stamp: stampOf(r), Written: time.UnixMilli(r.Timestamp)}, t.decoder.Flush()
	if l.Unreadable = err != nil || b.Rows != 1; l.Unreadable {
		return l, nil
	}
	l.Node = text(b, "node")
	l.Cause = text(b, "cause")
	l.Source = text(b, "source")
	l.Split = text(b, "split")
	l.Key = binary(b, "key")
	l.Raw = binary(b, "raw")
	l.Row = text(b, "row")
	l.Time = integer(b, "time")
	if offset := integer(b, "offset"); offset != nil {
		l.Offset = *offset
	}
	return l, nil
}

// column returns a column of a batch of one row, or nil if its value is null.
func column(b *columnar.Batch, name string) arrow.Array {
	if c := b.Cols[dsl.ErrorSchema.Index(name)]; !c.IsNull(0) {
		return c
	}
	return nil
}

func text(b *columnar.Batch, name string) string {
	if c, ok := column(b, name).(*array.String); ok {
		return strings.Clone(c.Value(0))
	}
	return ""
}

func binary(b *columnar.Batch, name string) []byte {
	if c, ok := column(b, name).(*array.Binary); ok {
		return append([]byte{}, c.Value(0)...)
	}
	return nil
}

func integer(b *columnar.Batch, name string) *int64 {
	if c := column(b, name); c != nil {
		return new(arrow.GetValues[int64](c.Data(), 1)[0])
	}
	return nil
}
