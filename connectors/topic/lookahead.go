package topic

import (
	"context"
	"errors"
	"math"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/query/misdated"
	"github.com/millrace/millrace/log/client"
)

// lookaheadBytes is the size of a lookahead's fetches. It needs few rows, and should not prefetch many more.
const lookaheadBytes = 256 << 10

// splitReader is a reader that has a cursor.
type splitReader struct {
	*reader
	source *source
}

// Lookahead implements connectors.LookaheadReader.
func (r splitReader) Lookahead(ctx context.Context, pos []byte) (connectors.Reader, error) {
	s, tp := r.source, r.cursor.Partition
	offset, err := s.offset(ctx, tp, pos)
	if err != nil {
		return nil, err
	}
	ahead, err := s.newReader(ctx, connectors.Split{ID: r.pos.Split, Partition: tp.Partition})
	if err != nil {
		return nil, err
	}
	// A fetcher has one cursor for each partition.
	f := s.refetcher.connect().NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted, PartitionMaxBytes: lookaheadBytes, BufferBytes: 2 * lookaheadBytes})
	ahead.cursor = f.Open(tp, offset)
	ahead.next = offset
	ahead.until = math.MaxInt64
	ahead.batchRows = misdated.Following
	return lookahead{ahead, f}, nil
}

// lookahead is a reader with a fetcher of its own.
type lookahead struct {
	*reader
	fetcher *client.Fetcher
}

// Close implements connectors.Reader.
func (l lookahead) Close() error { return errors.Join(l.reader.Close(), l.fetcher.Close()) }
