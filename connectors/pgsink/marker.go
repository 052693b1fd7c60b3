package pgsink

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// The statements of the table of markers, which has a row for each partition of each outbox.
const (
	createMarkersSQL = `CREATE TABLE IF NOT EXISTS %s (outbox uuid, writer integer, pipeline text NOT NULL, target text NOT NULL, ` +
		`delivered bigint NOT NULL, rejected text NOT NULL DEFAULT 'null', updated timestamptz NOT NULL DEFAULT now(), PRIMARY KEY (outbox, writer));`
	// Since even a repeat writes, its commit waits for the synchronous standbys to have the first.
	lockMarkerSQL = `INSERT INTO %s (outbox, writer, pipeline, target, delivered) VALUES ($1, $2, $3, $4, $5)
ON CONFLICT (outbox, writer) DO UPDATE SET updated = now() RETURNING delivered, CASE WHEN delivered > $6 THEN rejected ELSE 'null' END`
	moveMarkerSQL = `UPDATE %s SET delivered = $3, rejected = $4 WHERE outbox = $1 AND writer = $2`
	skipSQL       = `INSERT INTO %s (outbox, writer, pipeline, target, delivered) VALUES ('%s', %d, %s, %s, %d) ` +
		`ON CONFLICT (outbox, writer) DO UPDATE SET delivered = excluded.delivered;`
)

// marker is what the database has committed of one partition.
type marker struct {
	delivered int64 // the offset after its last row
	outcome         // of the last delivery, unless that precedes the one at hand
}

// outcome is the JSON in the column rejected. Earlier releases stored only the list.
type outcome struct {
	Nonce    string      `json:"nonce,omitempty"`
	Rejected []rejection `json:"rows,omitempty"`
}

// rejection is a row that the table does not take. It is stored as JSON, so that a repeat reports it too.
type rejection struct {
	connectors.RowID
	Error string
}

// markers names the table of markers. It shares the target's schema, so that they are backed up together.
func (t *target) markers() pg.Name {
	return pg.Name{Schema: t.Table.Schema, Table: "millrace_deliveries"}
}

// lockMarker waits for any other attempt at the partition, and keeps later ones waiting.
func (s *sink) lockMarker(ctx context.Context, d connectors.Delivery) (m marker, err error) {
	row, err := s.conn.Row(ctx, fmt.Sprintf(lockMarkerSQL, s.markers().SQL()),
		d.UID.String(), fmt.Sprint(d.Partition), s.env.Pipeline, s.Table.String(), fmt.Sprint(d.Start), fmt.Sprint(d.From))
	if err != nil {
		return m, err
	}
	m.delivered = pg.Int(row[0])
	if strings.HasPrefix(row[1], "[") {
		row[1] = `{"rows":` + row[1] + "}"
	}
	if err := json.Unmarshal([]byte(row[1]), &m.outcome); err != nil {
		return m, fmt.Errorf("read the column rejected of %s: %w", s.markers(), err)
	}
	if m.delivered != d.To {
		m.Rejected = nil
	}
	if m.delivered > d.From && m.Nonce != d.Nonce && d.Nonce != "" && !d.Resent {
		return s.markerAhead(ctx, d, m)
	}
	return m, nil
}

// markerAhead handles a marker that another delivery has moved past the start of d. Either this worker was replaced, or
// the log was restored from a backup, and the same offsets now hold other rows.
func (s *sink) markerAhead(ctx context.Context, d connectors.Delivery, m marker) (marker, error) {
	owner, ok := connectors.Service[connectors.Ownership](s.env)
	if !ok {
		return m, nil
	}
	if err := owner.Confirm(ctx); err != nil {
		return m, err
	}
	s.warn("the database is ahead of the log, which was restored from a backup; rows that the pipeline computes again are written to %s again", s.Table)
	return marker{delivered: d.From}, nil
}

func (s *sink) moveMarker(ctx context.Context, d connectors.Delivery, rejected []rejection) error {
	text, err := json.Marshal(outcome{d.Nonce, rejected})
	if err != nil {
		return err
	}
	_, err = s.conn.Query(ctx, fmt.Sprintf(moveMarkerSQL, s.markers().SQL()), d.UID.String(), fmt.Sprint(d.Partition), fmt.Sprint(d.To), string(text))
	return err
}

// lostRows is the error for a marker that precedes what the outbox still holds.
func (s *sink) lostRows(d connectors.Delivery, delivered int64) error {
	return &connectors.SetupError{
		Problem: fmt.Sprintf("%s lacks rows that were delivered and are no longer in the outbox: %s has offset %d, not %d", s.Table, s.markers(), delivered, d.From),
		Fix: "connect to the database that has them, or continue without them: " +
			fmt.Sprintf(skipSQL, s.markers().SQL(), d.UID, d.Partition, pg.Literal(s.env.Pipeline), pg.Literal(s.Table.String()), d.From),
	}
}
