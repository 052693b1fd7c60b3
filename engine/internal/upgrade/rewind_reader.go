package upgrade

import (
	"bytes"
	"context"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
)

// rewindSource reads the part of each split that a rewind needs.
type rewindSource struct {
	*backfillSource
	positions map[committed.SplitKey]*targetPosition
}

// Open implements connectors.Source.
func (s *rewindSource) Open(ctx context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	c := s.positions[committed.SplitKey{Source: s.node, Split: split.ID}]
	if c == nil {
		return s.backfillSource.Open(ctx, split, pos)
	}
	if pos == nil {
		pos = c.from
	}
	if c.snapshot == nil || bytes.Compare(pos, c.snapshot) > 0 {
		return s.backfillSource.Open(ctx, split, pos)
	}
	snapshot, err := s.Replay(ctx, split, pos, c.snapshot)
	if err != nil {
		return nil, err
	}
	return &snapshotReader{Reader: snapshot, end: c.snapshot, changes: func() (connectors.Reader, error) {
		return s.backfillSource.Open(ctx, split, c.snapshot)
	}}, nil
}

// snapshotReader reads a table's topic in two parts. It reports that it has caught up at the offset where the pipeline
// first did, which ends the table's snapshot. It then reads the changes.
type snapshotReader struct {
	connectors.Reader
	end      []byte
	changes  func() (connectors.Reader, error) // opens the changes; nil once they are being read
	caughtUp bool
}

// WatermarkHeaders implements connector.WatermarkReader.
func (r *snapshotReader) WatermarkHeaders() []sinkwatermark.Batch {
	if tags, ok := r.Reader.(connector.WatermarkReader); ok {
		return tags.WatermarkHeaders()
	}
	return nil
}

// Read implements connectors.Reader.
func (r *snapshotReader) Read(ctx context.Context) (*connectors.Read, error) {
	if r.caughtUp { // report more input at once, or the table would begin to follow its streams
		r.caughtUp = false
		return &connectors.Read{Next: r.end}, nil
	}
	rd, err := r.Reader.Read(ctx)
	if r.changes == nil || !connector.SplitEnded(err) {
		return rd, err
	}
	if err := r.Close(); err != nil {
		return nil, err
	}
	changes, err := r.changes()
	if err != nil {
		return nil, err
	}
	r.Reader = changes
	r.changes = nil
	r.caughtUp = true
	return &connectors.Read{Next: r.end, AtEnd: true}, nil
}

var _ connector.WatermarkReader = (*snapshotReader)(nil)
