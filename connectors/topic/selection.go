package topic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// This file finds the topics and partitions that a source reads.

// topicsEvery is how often a source with a pattern looks for new topics.
const topicsEvery = 5 * time.Second

// planSelection checks the topics of a source.
func planSelection(in connectors.SourceInput) (topicname.Selection, *spec.Error) {
	v := in.Config.Get("name")
	topics := topicname.Selection(v.Text)
	if !topics.IsSeveral() {
		_, fault := topicName(v)
		return topics, fault
	}
	if err := topics.Check(); err != nil {
		return "", spec.Errorf(v.Pos, "topic-name", "%v", err)
	}
	if in.Table {
		e := spec.Errorf(v.Pos, "several-topics", "a table is read from one topic, since the changes of several have no common order")
		e.Hint = "name one topic; or remove table, and keep the last row of each key with an operator"
		return "", e
	}
	return topics, nil
}

// Select implements connector.SelectingSource.
func (s *source) Select(has func(topic string) bool) { s.selects = has }

// Splits implements connectors.Source. It returns one split per partition, or else the split of a waitingReader.
func (s *source) Splits(ctx context.Context) ([]connectors.Split, error) {
	topics, err := logrange.DescribeTopics(ctx, s.client, s.topics, s.selects)
	switch {
	case errors.Is(err, client.ErrRetriable):
		return nil, fmt.Errorf("%w: %w", connectors.ErrTransient, err)
	case err != nil:
		return nil, err
	}
	if err := s.skipping.locate(ctx, s.client, topics); err != nil {
		return nil, err
	}
	if !slices.EqualFunc(topics, s.listed, haveSameSplits) || s.splits == nil {
		if err := s.list(topics); err != nil {
			return nil, err
		}
	}
	return slices.Clone(s.splits), nil
}

func haveSameSplits(a, b *client.Topic) bool {
	return a.Name == b.Name && a.ID == b.ID && len(a.Partitions) == len(b.Partitions)
}

// list makes the partitions of some topics the source's splits.
func (s *source) list(topics []*client.Topic) error {
	var splits []connectors.Split
	var partitions []client.TopicPartition
	numbered := map[int32]client.TopicPartition{}
	for _, t := range topics {
		for p := range t.Partitions {
			if s.intake && p > 0 {
				break // nothing writes the others, so they would hold back the watermark
			}
			tp := client.TopicPartition{Topic: t.Name, Partition: int32(p)}
			number := s.number(tp)
			if other, taken := numbered[number]; taken {
				return fmt.Errorf("the names of %s and %s have the same hash, so one source cannot tell their rows apart: "+
					`add "!%s" to its topics, and read that topic with a second source`, other, tp, tp.Topic)
			}
			numbered[number], partitions = tp, append(partitions, tp)
			splits = append(splits, connectors.Split{ID: tp.String(), Partition: number, Incarnation: t.ID})
		}
	}
	if len(topics) == 0 {
		splits = []connectors.Split{{ID: waitingSplit}}
		if logger := s.env.Logger; logger != nil {
			patterns, _, _ := strings.Cut(string(s.topics), ",!")
			logger.Warn("no topic matches the pattern yet, or the ACLs hide them all; waiting for one", "pattern", patterns)
		}
	}
	s.listed, s.splits = topics, splits
	s.partitions.Store(&partitions)
	return nil
}

// listedPartitions returns the partitions that Splits has found last.
func (s *source) listedPartitions() []client.TopicPartition {
	if all := s.partitions.Load(); all != nil {
		return *all
	}
	return nil
}

// number returns the Split.Partition of a partition.
func (s *source) number(tp client.TopicPartition) int32 {
	return s.topics.SplitNumber(tp.Topic, tp.Partition)
}

// partitionOf returns the partition that a split reads. Its topic is "" for the waitingSplit.
func (s *source) partitionOf(split connectors.Split) client.TopicPartition {
	return logrange.OfSplit(s.topics, split.ID, split.Partition)
}

// waitingSplit is the ID of the only split of a source whose patterns match no topic. Without any split, the source would
// count as ended.
const waitingSplit = "no topic yet"

// waitingReader reads the waitingSplit, which is like an empty partition.
type waitingReader struct {
	decoding *reader
	bounded  bool
}

func (s *source) newWaitingReader(ctx context.Context, split connectors.Split, bounded bool) (connectors.Reader, error) {
	r, err := s.newReader(ctx, split)
	return waitingReader{r, bounded}, err
}

// Read implements connectors.Reader.
func (r waitingReader) Read(ctx context.Context) (*connectors.Read, error) {
	if r.bounded {
		return nil, io.EOF
	}
	if err := wait.For(ctx, wait.ToTick(connectors.Linger)); err != nil {
		return nil, ctx.Err()
	}
	out := r.decoding.decoded()
	out.AtEnd, out.AsOf = true, columnar.MinTime
	return out, nil
}

// Committed implements connectors.Reader.
func (waitingReader) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Reader.
func (waitingReader) Close() error { return nil }
