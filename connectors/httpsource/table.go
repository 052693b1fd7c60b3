package httpsource

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/spec"
)

// tableSplit is the ID of a polled table's only split. A URL would not do: it may be secret.
const tableSplit = "table"

func (p *poller) planTable(in connectors.SourceInput) (*connectors.SourcePlan, error) {
	if v := in.Config.Get("changes"); v.Set {
		e := spec.Errorf(v.Pos, "conflict", "changes applies to a stream, but the source is a table, which each poll replaces")
		e.Hint = "remove changes, or the key table beside http_poll"
		return nil, e
	}
	for _, f := range connectors.IntakeFields {
		if v := in.Config.Get(f.Name); v.Set {
			return nil, spec.Errorf(v.Pos, "unknown-key", "%s applies only to a stream: a polled table has no intake", f.Name)
		}
	}
	d, err := p.body.decoder(nil)
	switch d.(type) {
	case codec.ChangeDecoder:
		err = spec.Errorf(in.Config.Pos, "format", "format %s holds changes, but each poll reads the whole table", in.Format.Name)
	case codec.Unpacker:
		err = spec.Errorf(in.Config.Pos, "format", "a polled table takes `rows` in http_poll, not in its format")
	}
	if err != nil {
		return nil, err
	}
	return &connectors.SourcePlan{
		Schema: p.body.schema, Whole: true, Condition: "for the table as each poll finds it", Check: p.check,
		New: func(env connectors.Env, want []string) (connectors.Source, error) {
			return &tableSource{poller: p, env: env, want: want}, nil
		},
	}, nil
}

// tableSource reads a URL as a whole table. Its position is a hash of the rows of the last reading.
//
//  1. A reading begins only once all pages have arrived, so a failed page changes nothing.
//  2. A poll with the same rows as the last one is not read.
//  3. A reading in which a row fails deletes no key, since it may be that row's. One without a good row is not completed.
//  4. Nor does a reading delete a key if rows may have moved between its pages.
type tableSource struct {
	*poller
	env  connectors.Env
	want []string
}

// Splits implements connectors.Source.
func (t *tableSource) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: tableSplit}}, nil
}

// Open implements connectors.Source. Polls run beside the reader, since every barrier interrupts a Read.
func (t *tableSource) Open(ctx context.Context, _ connectors.Split, pos []byte) (connectors.Reader, error) {
	r, err := t.newReader(ctx, pos)
	if err != nil {
		return nil, err
	}
	s, err := t.open(t.env)
	if err != nil {
		return nil, err
	}
	r.health.Health = s.health
	s.worked, s.health = pos != nil, &r.health
	r.start(func(ctx context.Context, take func(*poll) error) error {
		defer s.close()
		return t.repeat(ctx, s, "", take)
	})
	return r, nil
}

// Replay implements connectors.Replayer. It reads the table as it is now.
func (t *tableSource) Replay(ctx context.Context, _ connectors.Split, from, _ []byte) (connectors.Reader, error) {
	r, err := t.newReader(ctx, from)
	if err != nil {
		return nil, err
	}
	got, err := t.fetchOnce(ctx)
	if err != nil {
		return nil, err
	}
	r.begin(got)
	return r, nil
}

// Extent implements connectors.Replayer.
func (t *tableSource) Extent(ctx context.Context, _ connectors.Split, until []byte) (connectors.Extent, error) {
	got, err := t.fetchOnce(ctx)
	if err != nil {
		return connectors.Extent{}, fmt.Errorf("%w: %w", connectors.ErrNoReplay, err)
	}
	return connectors.Extent{Rows: int64(len(got.rows)), Changed: len(until) > 0 && !bytes.Equal(until, got.position()), Ended: true}, nil
}

func (t *tableSource) fetchOnce(ctx context.Context) (*poll, error) {
	s, err := t.open(t.env)
	if err != nil {
		return nil, err
	}
	defer s.close()
	return t.fetch(ctx, s, validator{})
}

// Close implements connectors.Source.
func (t *tableSource) Close() error { return nil }

// position returns a hash of the rows.
func (p *poll) position() []byte {
	h := xxh3.New()
	var sizes []byte
	for _, row := range p.rows {
		sizes = binary.AppendUvarint(binary.AppendUvarint(sizes[:0], uint64(len(row.Head))), uint64(len(row.Value)))
		for _, b := range [...][]byte{sizes, row.Head, row.Value} {
			_, _ = h.Write(b)
		}
	}
	if p.incomplete { // so that a complete poll of the same rows is read, and deletes the others
		_, _ = h.Write([]byte{0})
	}
	return h.Sum(nil)
}

var _ connectors.Replayer = (*tableSource)(nil)
