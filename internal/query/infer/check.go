package infer

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/misdated"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
)

var (
	errNoTime    = errors.New("it has no event time")
	errTombstone = errors.New("it is a tombstone; if the topic holds a table, take its key from the records' keys: record: {id: key} and table: {key: id}")
)

// check counts the rows that fit a Source and observes their event times.
type check struct {
	*Source
	eventTime *expr.Eval // nil if the values hold no time
	times     misdated.Sample
	written   int64  // the timestamp of the record at hand, if it is known
	failure   string // where and why the first row failed
}

func (s *Source) newCheck() (*check, error) {
	if s.Time == nil || s.Time.ofRecord {
		return &check{Source: s}, nil
	}
	schema, err := s.Schema()
	if err != nil {
		return nil, err
	}
	text := s.Time.expr
	if text == "" {
		text = s.column(s.Time.Field).Ref()
	}
	p, err := expr.Compile(text, schema, expr.Options{})
	if err != nil {
		return nil, err
	}
	return &check{Source: s, eventTime: p.New()}, nil
}

// Check reads a guessed source as a pipeline will, to count the rows that fail and to measure how disordered they are.
func (s *Source) Check(ctx context.Context) error {
	if s.Topic != "" {
		return s.checkRecords(s.sample)
	}
	return s.checkRows(s.passOverNode(ctx, QuickRows))
}

func (s *Source) checkRows(decode pass) error {
	c, err := s.newCheck()
	if err != nil {
		return err
	}
	if err := decode(c.batch, c.fail); err != nil || s.Rows == 0 && !s.Guessed() {
		return err // without rows, a declaration stands as it is
	}
	return c.finish()
}

// checkRecords decodes the sample of a topic as the pipeline will.
func (s *Source) checkRecords(in *sample) error {
	c, err := s.newCheck()
	if err != nil {
		return err
	}
	d, err := s.decoder()
	if err != nil {
		return err
	}
	for _, r := range in.records {
		place := fmt.Sprintf("partition %d, offset", r.Partition)
		rows, err := unpack(d, r.Value)
		if err != nil {
			c.fail(place, r.Offset, err)
			continue
		}
		for r.Value = range rows {
			if err := decodeRecord(d, r); err != nil {
				c.fail(place, r.Offset, err)
				continue
			}
			c.written = 1000 * r.TimeMs
			c.batch(d.Flush(), r.Partition, place, []int64{r.Offset})
			if s.Time != nil && s.Time.ofRecord {
				c.times.Observe(r.Partition, place, r.Offset, c.written, c.written)
			}
		}
	}
	s.Whole = s.Whole || in.whole
	return c.finish()
}

// unpack returns the rows of an envelope, or else the value itself.
func unpack(d codec.Decoder, value []byte) (iter.Seq[[]byte], error) {
	if u, ok := d.(codec.Unpacker); ok && value != nil {
		return u.Unpack(value)
	}
	return slices.Values([][]byte{value}), nil
}

func decodeRecord(d codec.Decoder, r Record) error {
	if changes, ok := d.(codec.ChangeDecoder); ok {
		return changes.DecodeRecord(r.Key, r.Value)
	}
	if r.Value == nil {
		return errTombstone
	}
	return d.Decode(r.Value)
}

// batch counts decoded rows. Those without an event time fail, as they do in a pipeline.
func (c *check) batch(b *columnar.Batch, partition int32, place string, offsets []int64) {
	if c.eventTime == nil || b.Rows == 0 {
		c.Rows += b.Rows
		return
	}
	c.eventTime.Follow(c.times.Highest(partition, place, columnar.MinTime))
	times, errs, err := c.eventTime.Run(b)
	for i := range b.Rows {
		if err != nil || errs.Get(int32(i)) != nil || times.IsNull(i) {
			c.fail(place, offsets[i], errNoTime)
			continue
		}
		c.Rows++
		c.times.Observe(partition, place, offsets[i], int64(times.(*array.Timestamp).Value(i)), c.written)
	}
}

func (c *check) fail(place string, offset int64, cause error) {
	c.Rows++
	if c.Failed++; c.Failed == 1 {
		c.failure = fmt.Sprintf("%s %d: %v", place, offset, cause)
	}
}

// finish adds the check's notes, or returns an error if no row fits.
func (c *check) finish() error {
	if c.query { // it reports the rows that fail itself, and none is late in it
		findings := c.Findings
		if c.Time != nil {
			c.fitTimes(&c.times)
			c.Findings = findings
		}
		return nil
	}
	switch {
	case c.Rows == 0:
		return c.unreadable(errors.New("it has column names but no rows"))
	case c.Failed == c.Rows:
		return c.unreadable(fmt.Errorf("no row decodes as %s (%s)", c.Format, c.failure))
	case c.Failed > 0:
		c.note(Finding{}, "the guess does not fit %d of %d rows, such as %s", c.Failed, c.Rows, c.failure)
	}
	if c.Time != nil {
		c.fitTimes(&c.times)
	}
	if t := c.Time; t != nil && t.Disorder > max(time.Minute, t.Last.Sub(t.First)/2) {
		c.note(Finding{}, "the rows are not sorted by time, so windows stay open for out_of_order: %s", roundUp(t.Disorder))
	}
	return nil
}
