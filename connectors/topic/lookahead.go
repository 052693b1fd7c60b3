package topic

import (
	"context"
	"errors"
	"math"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/misdated"
)

// lookaheadBytes is the size of a lookahead's fetches. It needs few rows, and should not prefetch many more.
const lookaheadBytes = 256 << 10

// splitReader is a reader that has a cursor.
type splitReader struct {
	*reader
	source *source
}

// Lookahead implements connector.LookaheadReader.
func (r splitReader) Lookahead(ctx context.Context, pos []byte) (connectors.Reader, error) {
	s, tp := r.source, r.cursor.Partition
	offset, err := s.offset(ctx, tp, pos)
	if err != nil {
		return nil, err
	}
	ahead, err := s.newReader(ctx, connectors.Split{ID: r.pos.Split, Partition: r.pos.Partition})
	if err != nil {
		return nil, err
	}
	c := s.refetcher.connect()
	ends, err := c.ListOffsets(ctx, client.LastStable, tp)
	if err != nil {
		return nil, wrapError(err)
	}
	// A fetcher has one cursor for each partition.
	f := c.NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted, PartitionMaxBytes: lookaheadBytes, BufferBytes: 2 * lookaheadBytes})
	ahead.cursor = f.Open(tp, offset)
	ahead.next = offset
	ahead.until = math.MaxInt64
	ahead.batchRows = misdated.Following
	l := &lookahead{reader: ahead, fetcher: f}
	if offset >= ends[tp] {
		l.first = &connectors.Read{Next: pos, AtEnd: true}
	}
	return l, nil
}

// lookahead is a reader with a fetcher of its own.
type lookahead struct {
	*reader
	fetcher *client.Fetcher
	first   *connectors.Read // set at the partition's end, where a fetch would wait before it says so
}

// Read implements connectors.Reader.
func (l *lookahead) Read(ctx context.Context) (*connectors.Read, error) {
	if first := l.first; first != nil {
		l.first = nil
		return first, nil
	}
	return l.reader.Read(ctx)
}

// Close implements connectors.Reader.
func (l *lookahead) Close() error { return errors.Join(l.reader.Close(), l.fetcher.Close()) }
