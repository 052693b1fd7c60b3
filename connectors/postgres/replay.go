package postgres

import (
	"cmp"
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
//
// After a verdict those changes are lost, or have values that the table no longer has. So a renewed position moves
// to the replay's snapshot instead.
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
		at = position{Version: end.Version, Snapshot: end.Offset > 0}
	}
	return s.readAlone(ctx, at, &end)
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
	f, err := s.survey(ctx, conn)
	if err != nil {
		return connectors.Extent{}, err
	}
	return connectors.Extent{Rows: max(f.Rows, 1)}, nil
}

// replay reads the rest of a replay, and returns io.EOF. It first makes sure that the pipeline will be able to
// continue. It leaves the slot and other workers' sessions alone.
func (s *session) replay(ctx context.Context, until position) error {
	m := s.members[0]
	if !m.pos.Snapshot {
		return io.EOF
	}
	if err := m.inTurn(ctx, func() error { return s.beginReplay(ctx, until) }); err != nil {
		return err
	}
	if len(m.pos.Ranges) == 0 {
		m.pos.moveTo(s.snapshotAt)
	}
	if err := s.begin(ctx); err != nil {
		return err
	}
	return cmp.Or(s.readSnapshots(ctx, 0), io.EOF)
}

// beginReplay leaves only the snapshot's connection open.
func (s *session) beginReplay(ctx context.Context, until position) error {
	m := s.members[0]
	defer func(at position) {
		m.pos = at
		s.catalog.Close()
		s.replication.Close()
	}(m.pos)
	m.pos = until
	if err := s.openAside(ctx); err != nil {
		return err
	}
	if err := cmp.Or(s.stopIfBroken(ctx, (*member).verdict), m.faults(m.facts)); err != nil {
		return err
	}
	m.selectFields()
	_, err := s.momentarySlot(ctx, s.replication, true)
	return err
}

// completeOldChanges reads from the table what the chunk's changes lack because they are older than a column.
// As error rows they would lose a key that was deleted and inserted again. The values may be ahead of the
// change, but then a later change follows. So does a delete if the row is gone.
func (m *member) completeOldChanges(ctx context.Context) error {
	if !m.replayable() {
		return nil
	}
	var keys []string
	c := m.chunk
	for i, r := range c.rows {
		lacks := func(field int) bool { return c.value(i, field).presence != present }
		if r.op != opDelete && slices.ContainsFunc(c.cellsOf(i), cell.isTooNew) && !slices.ContainsFunc(m.key, lacks) {
			keys = append(keys, fmt.Sprintf("(%d, %s)", i, strings.Join(literals(c.texts(i, m.key)), ", ")))
			c.rows[i].op, c.rows[i].was = opDelete, r.op // unless it is found
		}
	}
	if keys == nil {
		return nil
	}
	conn, err := m.session.worker(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout) // it may queue behind an ALTER TABLE that waits for the session's snapshot
	defer cancel()
	found := conn.ExecParams(ctx, m.lookupQuery(keys), nil, nil, nil, nil)
	for found.NextRow() {
		texts := found.Values()
		c.complete(int(pg.Int(string(texts[0]))), texts[1:])
	}
	_, err = found.Close()
	return pg.Classify(err)
}

// lookupQuery selects the table's rows for a list of (number, key), each after its number.
func (m *member) lookupQuery(keys []string) string {
	given := make([]string, len(m.key))
	for i := range given {
		given[i] = fmt.Sprint("v.column", i+2)
	}
	return fmt.Sprintf("SELECT v.column1, found.* FROM (VALUES %s) v, LATERAL (%s WHERE (%s) = (%s)) found",
		strings.Join(keys, ", "), m.selectRows()+" t", pg.Idents(m.facts.table.Key), m.typedKey(given))
}

var _ connectors.Replayer = tableSource{}
