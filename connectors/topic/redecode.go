package topic

import (
	"context"
	"iter"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/record"
)

// NewRedecoder implements connector.RedecodingSource.
func (s *source) NewRedecoder(ctx context.Context, split connectors.Split) (connector.Redecoder, error) {
	r, err := s.newReader(ctx, split)
	return &redecoder{reader: r}, err
}

// NewRedecoder implements connector.RedecodingSource.
func (s *intakeSource) NewRedecoder(ctx context.Context, split connectors.Split) (connector.Redecoder, error) {
	return s.current().NewRedecoder(ctx, split)
}

// redecoder gives records to a reader that fetches none.
type redecoder struct {
	*reader
	builder record.Builder // only a record in a batch has headers
}

// Decode implements connector.Redecoder.
func (d *redecoder) Decode(ctx context.Context, from *connector.FailedRecord) (_ *connectors.Read, halt error) {
	d.reader.reset()
	d.builder.Reset()
	d.builder.Append(from.TimestampMs, from.Key, from.Value, from.Headers)
	err := record.Each(d.builder.Finish(record.Plain()), func(rec *record.Record) bool {
		rec.Offset = from.Offset
		d.keepKey(rec)
		halt = d.add(ctx, *rec, from)
		return false
	})
	if err != nil {
		return nil, err
	}
	return d.reader.decoded(), halt
}

// add adds the rows or the errors of rec, which is from in a batch. It returns an error that is not the record's fault.
func (d *redecoder) add(ctx context.Context, rec record.Record, from *connector.FailedRecord) error {
	r := d.reader
	if r.intake && from.Bare && connector.NeedsHead(r.decoder) {
		r.fail(&rec, connector.ErrNoHead)
		return nil
	}
	if r.intake && rec.Key != nil && !r.takeKey(&rec) {
		return nil
	}
	return r.addRows(ctx, rec, func([]byte) (iter.Seq[[]byte], error) { return from.Rows(r.decoder) })
}
