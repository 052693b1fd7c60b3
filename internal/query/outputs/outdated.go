package outputs

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// outdatedPrefix begins the keys of Outdated records: outdated/TOPIC/SINK/EPOCH/NUMBER.
const outdatedPrefix = "outdated/"

// maxOutdatedRows keeps an Outdated record below maxBytes.
const maxOutdatedRows = 16 << 10

// Outdated is a record of the status topic that names provisional records of a sink's topic, which later input or an
// edit has proved wrong. It is written in the epoch that drops them from the sink's ledger.
type Outdated struct {
	// Before is where the topic ended then. A row that comes back later has the same hash, and counts.
	Before Mark `json:"before"`
	// Rows holds pairs of a hash, 8 bytes little endian, and the number of its copies as a uvarint.
	Rows []byte `json:"rows"`
}

// OutdatedRecords returns the keys and values of the records with which an epoch outdates rows of a sink.
func OutdatedRecords(topic, sink string, epoch uint64, before Mark, rows []connector.ProvisionalRows) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for i, chunk := range slices.Collect(slices.Chunk(rows, maxOutdatedRows)) {
			o := Outdated{Before: before}
			for _, r := range chunk {
				o.Rows = binary.AppendUvarint(binary.LittleEndian.AppendUint64(o.Rows, r.Hash), r.Count)
			}
			value, _ := json.Marshal(o) // it has only numbers and text
			if !yield(fmt.Sprintf("%s%s/%s/%d/%d", outdatedPrefix, topic, sink, epoch, i), value) {
				return
			}
		}
	}
}

// OutdatedTopic returns the sink's topic if a key is that of an Outdated record, and otherwise "".
func OutdatedTopic(key string) string {
	rest, ok := strings.CutPrefix(key, outdatedPrefix)
	if !ok {
		return ""
	}
	topic, _, _ := strings.Cut(rest, "/")
	return topic
}

// All returns the rows.
func (o *Outdated) All() iter.Seq[connector.ProvisionalRows] {
	return func(yield func(connector.ProvisionalRows) bool) {
		for rest := o.Rows; len(rest) > 8; {
			count, n := binary.Uvarint(rest[8:])
			if n <= 0 || !yield(connector.ProvisionalRows{Hash: binary.LittleEndian.Uint64(rest), Count: count}) {
				return
			}
			rest = rest[8+n:]
		}
	}
}

// LastOutdated returns a number that grows when rows of a topic may have been outdated. It is 0 if none were.
func (o *Outputs) LastOutdated(topic string) int64 { return o.outdated[topic].end }

// span is a range of offsets.
type span struct{ start, end int64 }

// ReadOutdated returns the Outdated records of a topic, oldest first. Read has also seen those of aborted
// epochs, so this reads their part of the status topic again.
func (o *Outputs) ReadOutdated(ctx context.Context, c *client.Client, topic string) ([]Outdated, error) {
	seen, exist := o.outdated[topic]
	if !exist {
		return nil, nil
	}
	status := client.TopicPartition{Topic: o.Pipeline + topicname.StatusSuffix}
	starts, ends, err := logrange.Bounds(ctx, c, client.LastStable, status)
	if err != nil {
		return nil, err
	}
	var all []Outdated
	reader := logrange.Reader{Client: c, End: logrange.StopAtEnd, Options: statusFetches}
	reader.Options.Isolation = client.ReadCommitted
	index := map[string]int{} // by key: without transactions, an epoch that is repeated writes its records again
	err = reader.ReadPartition(ctx, status, max(seen.start, starts[status]), min(seen.end, ends[status]), func(r *client.Records) error {
		var one Outdated
		if OutdatedTopic(string(r.Key)) != topic || json.Unmarshal(r.Value, &one) != nil {
			return nil
		}
		if i, repeated := index[string(r.Key)]; repeated {
			all[i] = one
		} else {
			index[string(r.Key)], all = len(all), append(all, one)
		}
		return nil
	})
	return all, err
}

// Expired returns the keys of the Outdated records that no longer matter, since their topics have deleted the records
// that they name. before holds their marks by key. A topic that cannot be looked up keeps its records.
func Expired(ctx context.Context, c *client.Client, before map[string]Mark) (keys []string) {
	starts := map[string]*Mark{}
	for key, m := range before {
		topic := OutdatedTopic(key)
		start, known := starts[topic]
		if !known {
			start, _ = markAt(ctx, c, topic, client.Earliest)
			if _, err := c.DescribeTopic(ctx, topic); errors.Is(err, client.ErrUnknownTopic) {
				start = &Mark{TopicID: "deleted"}
			}
			starts[topic] = start
		}
		if start != nil && start.Reaches(m) {
			keys = append(keys, key)
		}
	}
	return keys
}
