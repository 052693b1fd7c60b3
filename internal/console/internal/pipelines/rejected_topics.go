package pipelines

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/search"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/outputs"
)

const (
	// tailOffsets is how many offsets are read at the end of a topic, divided among its partitions that have records.
	tailOffsets = 2000
	// partBytes bounds each part of a record that is shown.
	partBytes = 4 << 10
	// latePrefix begins the cause of a late row among the error rows.
	latePrefix = "the row is late"
)

// latePort matches the `from` of a sink that gets an operator's late rows as they are.
var latePort = regexp.MustCompile(`^(.+)\.(\w+_)?late$`)

// letter is an error row; see dsl.ErrorSchema.
type letter struct {
	Node   string         `json:"node"`
	Cause  string         `json:"cause"`
	Source string         `json:"source"`
	Split  string         `json:"split"`
	Offset int64          `json:"offset"`
	Raw    []byte         `json:"raw"`
	Row    jsontext.Value `json:"row"`
}

// readKept returns the last rows of the topics that keep a pipeline's failed and late rows.
func (s *Resource) readKept(ctx context.Context, r *api.Request) (all Rejected, err error) {
	if r.Cluster == nil && s.local(r) != nil {
		return all, nil
	}
	o, err := s.readOutputs(ctx, r)
	if err != nil {
		return all, err
	}
	topics := keepingTopics(o)
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		rows, err := readTail(ctx, r, topic, topics[topic])
		switch {
		case err == nil:
			all.Rows = append(all.Rows, rows...)
		case errors.Is(err, client.ErrNotAuthorized):
			all.Missing = append(all.Missing, fmt.Sprintf("%s may not read every topic that can keep such rows", r.Principal))
		case !errors.Is(err, client.ErrUnknownTopic): // not every pipeline has a topic of late rows
			all.Missing = append(all.Missing, fmt.Sprintf("topic %s could not be read: %v", topic, err))
		}
	}
	all.Missing = slices.Compact(all.Missing)
	return all, nil
}

// keepingTopics maps each topic of error rows to "", and each topic of a late port to its operator.
func keepingTopics(o *outputs.Outputs) map[string]string {
	topics := map[string]string{o.Pipeline + topicname.LateSuffix: ""}
	for _, sink := range o.Sinks {
		if slices.EqualFunc(sink.Columns, dsl.ErrorSchema.Names(), func(c outputs.Column, name string) bool { return c.Name == name }) {
			topics[sink.Topic] = ""
		} else if from := latePort.FindStringSubmatch(sink.From); from != nil {
			topics[sink.Topic] = from[1]
		}
	}
	return topics
}

// readTail returns the last committed rows of a topic. lateAt is as in keepingTopics.
func readTail(ctx context.Context, r *api.Request, topic, lateAt string) (rows []rejectedRow, err error) {
	c := r.Client()
	t, err := c.DescribeTopic(ctx, topic)
	if err != nil {
		return nil, err
	}
	starts, ends, err := logrange.Bounds(ctx, c, client.LastStable, logrange.Partitions(topic, len(t.Partitions))...)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(starts, func(tp client.TopicPartition, start int64) bool { return start >= ends[tp] })
	for tp, start := range starts {
		starts[tp] = max(start, ends[tp]-max(maxAlike/10, tailOffsets/int64(len(starts))))
	}
	decoder, isTopic := search.NewDecoder(r.Registry(), topic), map[string]bool{}
	reader := logrange.Reader{Client: c, Options: client.FetcherOptions{Isolation: client.ReadCommitted}}
	err = reader.Read(ctx, starts, ends, func(tp client.TopicPartition, record *client.Records) error {
		if record.Value == nil {
			return nil
		}
		node, found := parseKept(decoder.Value(ctx, &record.Record), lateAt)
		found.Seq, found.At = uint64(record.Offset), time.UnixMilli(record.Timestamp)
		source, partition := topicname.CutPartition(found.Split)
		if _, asked := isTopic[source]; !asked && source != "" && len(isTopic) < maxAlike { // a file's path can look the same
			_, err := c.Partitions(ctx, source)
			isTopic[source] = err == nil
		}
		if isTopic[source] {
			found.Topic, found.Partition = source, partition
		}
		row := newRejectedRow(node, found)
		row.KeptIn, row.KeptPartition = topic, tp.Partition
		rows = append(rows, row)
		return nil
	})
	return rows, err
}

// parseKept returns the row in a record's value, and the name of its node. A record that is not JSON is shown as it is.
func parseKept(value []byte, lateAt string) (node string, row engine.RejectedRow) {
	l := letter{Node: lateAt, Cause: latePrefix + "; its record does not have the watermark"}
	if lateAt == "" {
		l.Cause = ""
		_ = json.Unmarshal(value, &l) // a column in another form stays empty
		var text string
		if json.Unmarshal(l.Row, &text) == nil && json.Valid([]byte(text)) { // Avro and Protobuf have JSON as a string
			l.Row = jsontext.Value(text)
		}
	} else if json.Valid(value) {
		l.Row = slices.Clone(value)
	}
	if l.Cause == "" || lateAt != "" && l.Row == nil {
		l.Raw = value
	}
	row = engine.RejectedRow{Late: strings.HasPrefix(l.Cause, latePrefix), Source: l.Source, Split: l.Split, Offset: l.Offset}
	cut := func(part []byte) []byte {
		if len(part) <= partBytes {
			return part
		}
		row.Truncated = true
		n := partBytes
		for n > partBytes-utf8.UTFMax && !utf8.RuneStart(part[n]) {
			n--
		}
		return part[:n]
	}
	row.Cause, row.Record = string(cut([]byte(l.Cause))), cut(l.Raw)
	if l.Row != nil && string(l.Row) != "null" {
		_ = l.Row.Format() // which undoes escapes such as that of <, and leaves invalid JSON as it is
		row.Row = cut(l.Row)
	}
	return l.Node, row
}
