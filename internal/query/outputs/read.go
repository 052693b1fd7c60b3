package outputs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/text/calendar"
)

// maxDepth is how deep a pipeline file can nest objects.
const maxDepth = 64

var (
	// ErrNone means that the log has no record. The error is also a client.ErrUnknownTopic if it has no status topic.
	ErrNone = errors.New("no description of its sinks")
	// ErrInvalid means that the record is not one that a worker would write.
	ErrInvalid = errors.New("an invalid description of its sinks")
)

// unknownPipeline is the error for a name without a status topic.
type unknownPipeline string

func (name unknownPipeline) Error() string {
	return fmt.Sprintf("pipeline %.100q has not run on this cluster, or has no status topic; see `millrace pipeline list`", string(name))
}

func (unknownPipeline) Unwrap() []error { return []error{ErrNone, client.ErrUnknownTopic} }

// Read returns the outputs of the pipeline's version that ran last.
//
// Whoever can write to the status topic can have written them. Read checks that they name no file, and leaves it to
// the brokers whether the caller may read their topics.
func Read(ctx context.Context, cluster client.Cluster, pipeline string) (*Outputs, error) {
	r := Reader{Pipeline: pipeline}
	return r.Read(ctx, cluster)
}

// Reader reads the outputs of one pipeline again and again, and fetches only the records that are new. So the brokers
// may not be asked for the right to read them.
type Reader struct {
	Pipeline string

	topic    *client.Topic // in which next is an offset
	next     int64
	value    []byte
	outdated map[string]span
	late     map[string][]lateLoss
	decoded  *Outputs // of value, or nil
}

// Read is like the function. Results share their Sinks while the record stays the same, so callers must not modify those.
func (r *Reader) Read(ctx context.Context, cluster client.Cluster) (*Outputs, error) {
	pipeline := r.Pipeline
	topic := pipeline + topicname.StatusSuffix
	if !topicname.Valid(topic) {
		return nil, unknownPipeline(pipeline)
	}
	err := r.readStatus(ctx, client.New(cluster, client.Options{}), client.TopicPartition{Topic: topic})
	switch {
	case errors.Is(err, client.ErrUnknownTopic):
		return nil, unknownPipeline(pipeline)
	case errors.Is(err, client.ErrNotAuthorized):
		return nil, fmt.Errorf("finding the sinks of pipeline %s needs read on topic %s: %w", pipeline, topic, client.ErrNotAuthorized)
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", topic, err)
	case len(r.value) == 0:
		return nil, fmt.Errorf("pipeline %s has %w in %s yet; run it with this release, or query a sink's topic by name", pipeline, ErrNone, topic)
	}
	if r.decoded == nil {
		if r.decoded, err = decode(pipeline, r.value); err != nil {
			return nil, fmt.Errorf("pipeline %s has %w in %s (%.200v); run it to replace that", pipeline, ErrInvalid, topic, err)
		}
	}
	o := *r.decoded
	o.outdated, o.late = maps.Clone(r.outdated), maps.Clone(r.late)
	return &o, nil
}

var statusFetches = client.FetcherOptions{MaxBytes: 1 << 20, BufferBytes: 4 << 20}

// readStatus finds the last value of Key, and where the Outdated records of each topic are.
func (r *Reader) readStatus(ctx context.Context, c *client.Client, at client.TopicPartition) error {
	topic, err := c.DescribeTopic(ctx, at.Topic)
	if err != nil {
		return err
	}
	ends, err := c.ListOffsets(ctx, client.HighWatermark, at)
	if err != nil {
		return err
	}
	if !logrange.SameOffsets(r.topic, topic) || r.next > ends[at] {
		*r = Reader{Pipeline: r.Pipeline, topic: topic, outdated: map[string]span{}, late: map[string][]lateLoss{}}
	}
	reader := logrange.Reader{Client: c, End: logrange.MayPassEnd, Options: statusFetches, AfterFetch: func(next int64) error {
		r.next = next
		return nil
	}}
	for {
		err := reader.ReadPartition(ctx, at, r.next, ends[at], r.visit)
		gone, ok := errors.AsType[*client.OffsetOutOfRangeError](err)
		if !ok || gone.LogStart <= r.next {
			return err
		}
		r.next = gone.LogStart
	}
}

func (r *Reader) visit(record *client.Records) error {
	if string(record.Key) == Key && !bytes.Equal(record.Value, r.value) {
		r.value, r.decoded = bytes.Clone(record.Value), nil
	}
	r.visitLosses(string(record.Key), record.Value)
	if topic := OutdatedTopic(string(record.Key)); topic != "" && record.Value != nil {
		seen, found := r.outdated[topic]
		if !found {
			seen.start = record.Offset
		}
		r.outdated[topic] = span{seen.start, record.Offset + 1}
	}
	return nil
}

// decode ignores the fields that a later release may add. A sink that it cannot use leaves the others readable.
func decode(pipeline string, value []byte) (*Outputs, error) {
	if len(value) > maxBytes {
		return nil, errors.New("it is too large")
	}
	o := None(pipeline)
	if err := json.Unmarshal(value, o); err != nil {
		return nil, err
	}
	if _, err := calendar.Zone(o.Zone); err != nil {
		return nil, fmt.Errorf("unknown time zone %q", o.Zone)
	}
	if o.Sinks == nil || o.Charts == nil || len(o.Charts) > dsl.MaxCharts {
		return nil, fmt.Errorf("it needs a list of sinks, and one of at most %d charts", dsl.MaxCharts)
	}
	for i := range o.Sinks {
		s := &o.Sinks[i]
		if !topicname.Valid(s.Topic) || len(s.Columns) == 0 || hasControls(s.Name+s.From+s.Format+s.Unreadable) {
			return nil, fmt.Errorf("sink %q lacks a valid name, topic or columns", s.Name)
		}
		if err := s.check(); err != nil {
			s.Versions, s.Losses = nil, nil
			s.Options, s.Unreadable = nil, fmt.Sprintf("this release cannot use its description (%.200q)", err)
		}
	}
	for name, from := range o.Others {
		if hasControls(from) {
			delete(o.Others, name)
		}
	}
	for _, c := range o.Charts {
		query, err := url.ParseQuery(c.Query)
		if err != nil || query.Has("source") || !o.hasSourcesOf(c) {
			return nil, fmt.Errorf("chart %q is not a query of one of the sinks", c.Name)
		}
	}
	return o, nil
}

// hasSourcesOf reports whether a chart names only what the pipeline writes.
func (o *Outputs) hasSourcesOf(c dsl.Chart) bool {
	if len(c.Topics) == 0 {
		return slices.ContainsFunc(o.Sinks, func(s Sink) bool { return s.Name == c.Sink })
	}
	return !slices.ContainsFunc(c.Topics, func(topic string) bool {
		return !slices.ContainsFunc(o.Copies, func(of Copy) bool { return of.Topics.Has(topic) })
	})
}

// hasControls reports whether text could steer the terminal that shows a message.
func hasControls(text string) bool { return strings.ContainsFunc(text, unicode.IsControl) }

func (s *Sink) check() error {
	for _, v := range s.Versions {
		if _, err := v.check(); err != nil {
			return err
		}
	}
	for _, l := range s.Losses {
		if hasControls(l.Operator + strings.Join(l.Columns, "") + l.Cause) {
			return errors.New("a loss has control characters")
		}
	}
	schema, err := s.Encoding.check()
	if err != nil {
		return err
	}
	for i, name := range append([]string{s.Time, s.Final}, s.Key...) {
		if optional := i < 2; schema.Index(name) < 0 && (name != "" || !optional) {
			return fmt.Errorf("no column %s", name)
		}
	}
	return nil
}
