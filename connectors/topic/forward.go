package topic

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

const (
	forwardOption     = "forward"
	partitionByOption = "partition_by"
)

var errNoRecords = errors.New("forward needs the built-in topic source and sink, and operators that leave rows in their places")

// forwarding is the part of a sink that writes its input's records; see internal/contract/connector/forward.go.
type forwarding struct {
	records *connector.ForwardedRecords // of the current batch
	byKey   bool
	expired func(timestampMs int64) // warns of a record that retention will soon delete
}

// planForwarding returns the constructor of a sink with `forward`. With a format, its rows replace the records' values.
func planForwarding(in connectors.SinkInput) (newTopicSink, error) {
	var faults spec.Errors
	refuse := func(at spec.Pos, option string) {
		e := spec.Errorf(at, "forward", "forward keeps each record's key and timestamp, so the sink takes no %s", option)
		e.Hint = "remove one of the two"
		faults = append(faults, e)
	}
	for _, option := range []string{"timestamp", keyFormatOption} {
		if v := in.Config.Values[option]; v.Set {
			refuse(v.Pos, option)
		}
	}
	if len(in.Key) > 0 {
		refuse(in.Key[0].Pos, "key")
	}
	if v := in.Config.Values["headers"]; v.Set && in.Format.Default {
		e := spec.Errorf(v.Pos, "forward", "without a format, forward writes each record as it was read, so the sink takes no headers")
		e.Hint = "add a format to edit the records, or remove headers"
		faults = append(faults, e)
	}
	if faults != nil {
		return nil, faults
	}
	create := func(_ connectors.Env, topic string) (*sink, error) { return newSink(topic, nil, nil), nil }
	if !in.Format.Default {
		var err error
		if create, err = planEncoding(in); err != nil {
			return nil, err
		}
	}
	var warned sync.Once
	return func(env connectors.Env, topic string) (*sink, error) {
		s, err := create(env, topic)
		if err != nil {
			return nil, err
		}
		s.forwarding = &forwarding{byKey: in.Config.Values[partitionByOption].Text == "key", expired: func(timestampMs int64) {
			warned.Do(func() { warnOfRetention(env, topic, timestampMs) })
		}}
		return s, nil
	}, nil
}

func warnOfRetention(env connectors.Env, topic string, timestampMs int64) {
	if env.Logger != nil {
		env.Logger.Warn(fmt.Sprintf("a forwarded record of %s is older than the retention of topic %s, which can delete it at once; to keep such records, run `millrace config set topic/%[2]s retention.ms=-1`",
			time.UnixMilli(timestampMs).UTC().Format(time.RFC3339), topic))
	}
}

// Forward implements connector.ForwardingSink.
func (s *sink) Forward(records *connector.ForwardedRecords) { s.forwarding.records = records }

// Forward implements connector.ForwardingSink.
func (r *router) Forward(records *connector.ForwardedRecords) { r.records = records }

// keepsApart reports whether no other partition of the input goes where the current records do. f can be nil.
func (f *forwarding) keepsApart(partitions int32) bool {
	return f != nil && !f.byKey && f.records != nil && 0 < f.records.Partitions && f.records.Partitions <= partitions
}

// hasRecords reports whether each row of b has one.
func hasRecords(b *columnar.Batch, records *connector.ForwardedRecords) bool {
	return records != nil && len(records.ByRow) == b.Rows
}

// forward appends the records of the batch's rows.
func (w *batchWrite) forward() error {
	f, c := w.forwarding, &w.chunk
	if !hasRecords(w.batch, f.records) {
		return errNoRecords
	}
	if err := w.headers.begin(w.batch, f.records); err != nil {
		return err
	}
	partition := f.records.Partition % w.partitions
	for row := range w.batch.Selected() {
		rec, m := &f.records.ByRow[row], &c.messages[c.n]
		m.Partition, m.TimestampMs = partition, rec.TimestampMs
		m.Key, m.Value = rec.Key, rec.Value
		m.Headers, m.BatchHeader = rec.Headers, nil
		if fault := w.edit(m, row); fault != nil {
			if err := w.flush(); err != nil { // so errors stay in the order of their rows
				return err
			}
			w.rowError(row, fault)
			continue
		}
		if f.byKey && rec.Key != nil {
			m.Partition = record.Partition(rec.Key, w.partitions)
		}
		if rec.TimestampMs < w.oldestMs && rec.TimestampMs >= 0 {
			f.expired(rec.TimestampMs)
		}
		switch {
		case w.hasHeaders && (rec.Value == nil || w.batch.EventTime == nil): // the record has no event time
			w.addHeader(rec.TimestampMs * 1000)
		case w.hasHeaders:
			w.addHeader(w.batch.EventTime[row])
		}
		c.rows[c.n] = row
		c.n++
		if !c.full() {
			continue
		}
		if err := w.flush(); err != nil {
			return err
		}
	}
	return w.flush()
}

// edit gives a record its row as the value, and the sink's headers, if the sink has a format. A tombstone stays one.
func (w *batchWrite) edit(m *client.Message, row int32) error {
	if w.encoder == nil {
		return nil
	}
	c := &w.chunk
	if m.Value == nil || w.nulls != nil && w.nulls.IsNull(w.batch, row) {
		m.Value = nil
	} else {
		text, err := w.encoder.Encode(c.text, w.batch, row)
		if err != nil {
			return err
		}
		m.Value = c.extend(text)
	}
	own, err := w.headers.row(row)
	if err != nil {
		return err
	}
	first := len(c.headers)
	for _, h := range m.Headers {
		if string(h.Key) != codec.ValueSchemaHeader && !w.headers.sets(h.Key) { // that header names the old value's schema
			c.headers = append(c.headers, h)
		}
	}
	for _, h := range own {
		c.headers = append(c.headers, client.Header{Key: h.Key, Value: c.extend(append(c.text, h.Value...))})
	}
	m.Headers = c.headers[first:]
	return nil
}

// lacks reports whether a row is a tombstone without a value in one of the columns. records is nil unless the sink forwards.
func lacks(records *connector.ForwardedRecords, b *columnar.Batch, row int32, columns []string) bool {
	return records != nil && records.ByRow[row].Value == nil && operator.TombstoneLacks(b, row, columns)
}

// having returns the rows for which lacks is false.
func having(records *connector.ForwardedRecords, b *columnar.Batch, columns []string) *columnar.Batch {
	if records == nil || len(records.Tombstones) == 0 {
		return b
	}
	return b.Select(slices.DeleteFunc(slices.Collect(b.Selected()), func(row int32) bool { return lacks(records, b, row, columns) }))
}

// addToAll adds a tombstone to every topic of the family, except those that the pipeline uses otherwise. One listing is
// enough: the key's earlier records were written before this router was created, or else by it.
func (r *router) addToAll(row int32, rowError func(row int32, err error)) error {
	if !r.listed {
		if err := r.family.list(r.ctx); err != nil {
			return err
		}
		r.listed = true
	}
	r.all = r.all[:0]
	for topic := range r.family.members { // route changes them
		if !slices.Contains(r.family.forwards.Named, topic) {
			r.all = append(r.all, topic)
		}
	}
	var refused error
	for _, topic := range r.all {
		r.name = append(r.name[:0], topic...)
		to, err := r.route(false)
		switch bad, isBad := err.(badTopic); {
		case err == nil:
			r.add(to, row)
		case !isBad:
			return err
		case r.family.members[topic]:
			refused = bad.error
		}
	}
	if refused != nil {
		rowError(row, refused)
	}
	return nil
}
