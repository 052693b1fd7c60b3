package lake

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/connector"
)

// maxPassedRows is how many rows a redecoder decodes and discards rather than seek.
const maxPassedRows = 100_000

var errObjectGone = errors.New("the record cannot be reprocessed, because the file that it was read from is gone or was replaced")

// redecoder decodes the records of dead letters. A row of a container is read from its file again, since its JSON
// would not convert to the columns as the stored values do. A row of text only needs its object's header and key.
type redecoder struct {
	objectReader
	split    connectors.Split
	passages []passage
	object   Object // the open one
}

// NewRedecoder implements connector.RedecodingSource. It ends the split's previous decoder.
func (s *source) NewRedecoder(ctx context.Context, split connectors.Split) (connector.Redecoder, error) {
	d := &redecoder{objectReader: newObjectReader(s, split, position{}), split: split}
	s.mu.Lock()
	m, previous := s.memories[split.ID], s.redecoders[split.ID]
	s.redecoders[split.ID] = d
	s.mu.Unlock()
	if previous != nil {
		_ = previous.Close() // it has only read
	}
	if m == nil {
		return d, nil
	}
	var err error
	d.passages, _, err = s.locate(ctx, split.ID, m) // the split's reader waits until all records have entered
	return d, err
}

// Decode implements connector.Redecoder.
func (d *redecoder) Decode(ctx context.Context, r *connector.FailedRecord) (*connectors.Read, error) {
	read, err := d.decodeRecord(ctx, r)
	switch {
	case err == nil:
		return read, nil
	case errors.Is(err, connectors.ErrTransient) || ctx.Err() != nil:
		return nil, err
	}
	return &connectors.Read{Errors: []connectors.DecodeError{{Offset: r.Offset, Raw: r.Value, Err: err}}}, nil
}

func (d *redecoder) decodeRecord(ctx context.Context, r *connector.FailedRecord) (*connectors.Read, error) {
	i := sort.Search(len(d.passages), func(i int) bool { return d.passages[i].first+d.passages[i].rows >= r.Offset })
	found := i < len(d.passages) && d.passages[i].holds(r.Offset)
	switch inContainer := d.format.Reads(codec.Container); {
	case found && inContainer:
		return d.readAgain(ctx, d.passages[i], r)
	case found:
		return d.decodeText(ctx, d.passages[i], r)
	case inContainer:
		return nil, errObjectGone
	}
	decoder, err := d.format.Decoder(d.schema, d.want, d.in.Key, d.in.Format.Config)
	if err != nil {
		return nil, err
	}
	if connector.NeedsHead(decoder) || len(d.env.Record()) > 0 {
		return nil, errObjectGone
	}
	return (&connector.TextRedecoder{Source: d.in.Name, Split: d.split, Format: decoder}).Decode(ctx, r)
}

// openAt opens the object of a passage after some rows.
func (d *redecoder) openAt(ctx context.Context, p passage, rows int64) error {
	_ = d.Close() // it was only read
	d.object, d.at = p.Object, position{progress: progress{rows, rows}}
	err := d.enter(ctx, p.Object)
	if err != nil {
		err = d.explain(d.store.Name(p.Key), err)
		_ = d.Close()
	}
	return err
}

func (d *redecoder) readAgain(ctx context.Context, p passage, r *connector.FailedRecord) (read *connectors.Read, err error) {
	number := r.Offset - p.first
	if d.rows == nil || d.object != p.Object || d.at.row >= number || number-d.at.row > maxPassedRows {
		err = d.openAt(ctx, p, number-1)
	}
	for d.at.first = p.first; err == nil && d.at.row < number-1; {
		_, err = d.read(ctx, p.Object, number-1)
	}
	if err == nil {
		read, err = d.read(ctx, p.Object, number)
	}
	if err == io.EOF {
		return nil, errObjectGone
	} else if err != nil {
		return nil, err
	}
	raw := d.rows.(container).raws.get(number)
	if d.content.err != nil {
		return nil, errors.Join(d.content.err, d.Close())
	} else if !bytes.HasPrefix(raw, r.Value) {
		return nil, fmt.Errorf("the record cannot be reprocessed, because row %d of %s is not the one in its letter", number, d.at.name)
	}
	return read, nil
}

func (d *redecoder) decodeText(ctx context.Context, p passage, r *connector.FailedRecord) (*connectors.Read, error) {
	if d.rows == nil || d.object != p.Object {
		if err := d.openAt(ctx, p, 0); err != nil {
			return nil, err
		}
	}
	read, err := (&connector.TextRedecoder{Source: d.in.Name, Split: d.split, Format: d.rows.(*text).rows.Decoder}).Decode(ctx, r)
	if err != nil {
		return nil, err
	}
	numbers := slices.Repeat([]int64{r.Offset - p.first}, read.Batch.Rows)
	read.Batch, read.Record = d.folders.complete(read.Batch), d.parts.Columns(numbers)
	return read, nil
}
