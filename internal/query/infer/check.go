package infer

import (
	"context"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/query/misdated"
	"github.com/millrace/millrace/operators/columnar"
)

var errNoTime = errors.New("it has no event time")

// check counts the rows that fit a Source and observes their event times.
type check struct {
	*Source
	eventTime *expr.Eval // nil if the values hold no time
	times     misdated.Sample
	failure   error // where and why the first row failed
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
		s.Whole = s.Whole || s.sample.whole
		return s.checkRows(s.passOverRecords(ctx, codec.Env{}, s.sample.records))
	}
	return s.checkRows(s.passOverNode(ctx, QuickRows))
}

func (s *Source) checkRows(decode pass) error {
	c, err := s.newCheck()
	if err != nil {
		return err
	}
	if err := decode(c.add); err != nil || s.Rows == 0 && !s.Guessed() {
		return err // without rows, a declaration stands as it is
	}
	return c.finish()
}

// add counts decoded rows. Those without an event time fail, as they do in a pipeline.
func (c *check) add(d decoded) {
	for _, e := range d.failures {
		c.fail(d.place, e.Offset, e.Err)
	}
	if c.Time != nil && c.Time.ofRecord {
		for _, offset := range d.offsets {
			c.times.Observe(d.partition, d.place, offset, d.written, d.written)
		}
	}
	if c.eventTime == nil || d.Rows == 0 {
		c.Rows += d.Rows
		return
	}
	c.eventTime.Follow(c.times.Highest(d.partition, d.place, columnar.MinTime))
	times, errs, err := c.eventTime.Run(d.Batch)
	for i := range d.Rows {
		if err != nil || errs.Get(int32(i)) != nil || times.IsNull(i) {
			c.fail(d.place, d.offsets[i], errNoTime)
			continue
		}
		c.Rows++
		c.times.Observe(d.partition, d.place, d.offsets[i], int64(times.(*array.Timestamp).Value(i)), d.written)
	}
}

func (c *check) fail(place string, offset int64, cause error) {
	c.Rows++
	if c.Failed++; c.Failed == 1 {
		c.failure = fmt.Errorf("%s %d: %w", place, offset, cause)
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
		return c.unreadable(fmt.Errorf("no row decodes as %s (%w)", c.Format, c.failure))
	case c.Failed > 0:
		c.note(Finding{}, "the guess does not fit %d of %d rows, such as %v", c.Failed, c.Rows, c.failure)
	}
	if c.Time != nil {
		c.fitTimes(&c.times)
	}
	return nil
}
