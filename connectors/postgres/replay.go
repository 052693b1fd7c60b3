package postgres

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// tableSource is a source that can be read again; see capture.Declaration.Replayable.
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
func (m *member) completeOldChanges(ctx context.Context) error {
	if !m.Replayable() {
		return nil
	}
	var keys []string
	c := m.chunk
	for _, i := range c.Incomplete(m.key) {
		keys = append(keys, fmt.Sprintf("(%d, %s)", i, strings.Join(literals(c.Texts(i, m.key)), ", ")))
	}
	if keys == nil {
		return nil
	}
	conn, err := m.session.worker(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	results := conn.Exec(ctx, shortLockTimeout+"; "+m.lookupQuery(keys))
	for results.NextResult() {
		found := results.ResultReader()
		for found.NextRow() {
			texts := found.Values()
			c.Complete(int(pg.Int(string(texts[0]))), texts[1:])
		}
		_, _ = found.Close() // results has the error too
	}
	return pg.Classify(results.Close())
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
