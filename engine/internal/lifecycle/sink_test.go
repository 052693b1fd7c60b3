package lifecycle

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/icebergtest"
)

// outputDir holds the files of sinks.
const outputDir = "out"

type sink struct {
	name, from string
	connector  string // "file", "topic", "stdout", "remote" or "iceberg"
	target     string
	settings   string              // of a remote
	lake       *icebergtest.Server // of iceberg
	suffix     string              // of a topic: the column that chooses it, if any
	// addedBy and movedBy are the edits that add the sink and give it a new target; 0 if none does.
	addedBy, movedBy int
}

func (s sink) yaml() string {
	target := s.target
	switch s.connector {
	case "file":
		target = outputDir + "/" + target
	case "topic":
		if s.suffix != "" {
			target = fmt.Sprintf("{name: %s., suffix: %s, max_topics: 1000}", target, s.suffix)
		}
	case "stdout":
		target = "{}, format: json"
	case "remote":
		target = fmt.Sprintf("{table: %s, %s}", target, s.settings)
	case "iceberg":
		target = fmt.Sprintf("{table: lake.%s, create: true, roll: 100ms, %s}", target, s.lake.Options())
	}
	return fmt.Sprintf("  %s: {from: %s, %s: %s}\n", s.name, s.from, s.connector, target)
}

// A message is a record of a topic, or a line of a file.
type message struct {
	key   string
	value []byte // nil for a tombstone

	partition int32 // in a topic
	offset    int64
	written   time.Time
}

// messages returns what a reader of committed data finds in the sink's target.
func (s sink) messages(w *world) (all []message) {
	var content []byte
	switch s.connector {
	case "topic":
		if s.suffix != "" {
			return s.routedMessages(w)
		}
		return w.readTopic(s.target)
	case "remote":
		return w.database.read(s.target)
	case "iceberg":
		return s.icebergMessages(w)
	case "stdout":
		content = []byte(w.stdout.String())
	case "file":
		var err error
		if content, err = os.ReadFile(filepath.Join(w.dir, outputDir, s.target)); !errors.Is(err, os.ErrNotExist) {
			check(err)
		}
	}
	for line := range bytes.Lines(content) {
		all = append(all, message{value: line})
	}
	return all
}

// rows returns the rows of a stream, or the last row of each key of a table.
func (s sink) rows(w *world, r relation) []values {
	return s.rowsExcept(w, r, func(message, values) bool { return false })
}

func (s sink) rowsExcept(w *world, r relation, outdated func(message, values) bool) (rows []values) {
	last := map[string]values{}
	for _, m := range s.messages(w) {
		var v values
		decoder := json.NewDecoder(bytes.NewReader(m.value))
		decoder.UseNumber()
		if m.value != nil && decoder.Decode(&v) != nil {
			violated("a sink is damaged", "%s holds %q", s.name, m.value)
		}
		if s.connector == "file" || s.connector == "stdout" {
			m.key = v.format(r.key)
		}
		switch {
		case v != nil && outdated(m, v):
			delete(last, m.key)
		case !r.table:
			rows = append(rows, v)
		case v == nil || v["change"] == "delete":
			delete(last, m.key)
		default:
			last[m.key] = v
		}
	}
	for _, v := range last {
		rows = append(rows, v)
	}
	return rows
}

func (w *world) readTopic(name string) []message { return w.readTopicFrom(name, nil) }

// readTopicFrom returns the records that each partition still has from an offset on.
func (w *world) readTopicFrom(name string, from map[int32]int64) (all []message) {
	fetcher := w.client.NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted})
	defer fetcher.Close()
	starts := w.offsets(name, client.Earliest)
	for partition, end := range w.offsets(name, client.LastStable) {
		start := max(starts[partition], from[partition.Partition])
		if start >= end {
			continue
		}
		cursor := fetcher.Open(partition, start)
		for cursor.Position() < end {
			_, fetched, err := fetcher.Next(w.ctx)
			check(err)
			var records client.Records
			for records.Reset(fetched); records.Next(); {
				all = append(all, message{fmt.Sprintf("%d/%s", partition.Partition, records.Key), bytes.Clone(records.Value), partition.Partition, records.Offset, time.UnixMilli(records.Timestamp)})
			}
			check(records.Err())
		}
		cursor.Close()
	}
	return all
}

// offsets returns an offset for each partition of a topic, or none if it does not exist.
func (w *world) offsets(topic string, at client.OffsetSpec) map[client.TopicPartition]int64 {
	described, err := w.client.DescribeTopic(w.ctx, topic)
	if errors.Is(err, client.ErrUnknownTopic) {
		return nil
	}
	check(err)
	var partitions []client.TopicPartition
	for i := range described.Partitions {
		partitions = append(partitions, client.TopicPartition{Topic: topic, Partition: int32(i)})
	}
	return must(w.client.ListOffsets(w.ctx, at, partitions...))
}
