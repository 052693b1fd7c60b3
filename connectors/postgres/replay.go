package postgres

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// tableSource is a source that can be read again: a table that began with a snapshot.
//
// The server no longer has the table as of the committed position, so a replay is a new snapshot, which is
// ahead of it. The pipeline then streams from that position as usual, and the table converges:
//
//  1. A key without later changes has its final row in the snapshot.
//  2. Every other key gets all of them, and they rank after the snapshot's rows in time and in offset.
//  3. If the first snapshot is unfinished, the replay ends at its last key. The pipeline reads the other keys
//     itself, and drops their earlier changes, so it would never delete a row that the replay had added.
type tableSource struct{ *source }

// Replay implements connectors.Replayer.
func (s tableSource) Replay(ctx context.Context, _ connectors.Split, from, until []byte) (connectors.Reader, error) {
	end, err := decodePosition(until)
	if err != nil {
		return nil, err
	}
	at, err := decodePosition(from)
	if err != nil {
		return nil, err
	}
	if !at.started() {
		at = position{Version: positionVersion, Snapshot: end.Offset > 0}
	}
	return s.start(ctx, at, &end)
}

// Extent implements connectors.Replayer.
func (s tableSource) Extent(ctx context.Context, _ connectors.Split, until []byte) (connectors.Extent, error) {
	end, err := decodePosition(until)
	if err != nil || end.Offset == 0 {
		return connectors.Extent{}, err
	}
	conn, err := s.connect(ctx, "", false)
	if err != nil {
		return connectors.Extent{}, err
	}
	defer conn.Close()
	f, err := s.inspect(ctx, conn, s.names.slot, s.names.publication)
	if err != nil {
		return connectors.Extent{}, err
	}
	return connectors.Extent{Rows: max(f.Rows, 1)}, nil
}

// replay reads the rest of a replay, and returns io.EOF. It first makes sure that the pipeline will be able to
// continue. It leaves the slot and other workers' sessions alone.
func (s *session) replay(ctx context.Context, until position) (err error) {
	at := s.pos
	if !at.Snapshot {
		return io.EOF
	}
	s.slot, s.application, s.pos = s.names.slot, s.names.slot, until
	if s.catalog, err = s.connect(ctx, s.application, false); err != nil {
		return err
	}
	if s.replication, err = s.connect(ctx, s.application, true); err != nil {
		return err
	}
	if s.facts, err = s.verify(ctx, s.catalog, until.Origin, func() lsn { return until.LSN }); err != nil {
		return err
	}
	if s.origin, err = s.identify(ctx); err != nil {
		return err
	}
	s.selectFields()
	s.pos = at
	snapshotAt, err := s.laterSnapshot(ctx)
	if err == nil {
		err = s.nextChunk(ctx)
	}
	if err != nil {
		return err
	}
	s.reader.connected.Store(true)
	s.env.Health().Outage(nil)
	if err := s.readSnapshot(ctx, snapshotAt); err != nil {
		return err
	}
	return io.EOF
}

// completeOldChanges reads from the table what the chunk's changes lack because they are older than a column.
// As error rows they would lose a key that was deleted and inserted again. The values may be ahead of the
// change, but then a later change follows. So does a delete if the row is gone.
func (s *session) completeOldChanges(ctx context.Context) error {
	if !s.replayable() {
		return nil
	}
	var keys []string
	c := s.chunk
	for i, r := range c.rows {
		lacks := func(field int) bool { return c.value(i, field).presence != present }
		if r.op != opDelete && slices.ContainsFunc(c.cellsOf(i), cell.isTooNew) && !slices.ContainsFunc(s.key, lacks) {
			keys = append(keys, fmt.Sprintf("(%d, %s)", i, strings.Join(literals(c.texts(i, s.key)), ", ")))
			c.rows[i].op, c.rows[i].was = opDelete, r.op // unless it is found
		}
	}
	if keys == nil {
		return nil
	}
	conn, err := s.worker(ctx)
	if err != nil {
		return err
	}
	found := conn.ExecParams(ctx, s.lookupQuery(keys), nil, nil, nil, nil)
	for found.NextRow() {
		texts := found.Values()
		c.complete(int(pg.Int(string(texts[0]))), texts[1:])
	}
	_, err = found.Close()
	return pg.Classify(err)
}

// lookupQuery selects the table's rows for a list of (number, key), each after its number.
func (s *session) lookupQuery(keys []string) string {
	given := make([]string, len(s.key))
	for i := range given {
		given[i] = fmt.Sprint("v.column", i+2)
	}
	return fmt.Sprintf("SELECT v.column1, found.* FROM (VALUES %s) v, LATERAL (%s WHERE (%s) = (%s)) found",
		strings.Join(keys, ", "), s.selectRows()+" t", pg.Idents(s.facts.table.Key), s.typedKey(given))
}

var _ connectors.Replayer = tableSource{}
