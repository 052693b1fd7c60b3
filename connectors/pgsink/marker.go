package pgsink

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// The statements of the table of markers, which has a row for each partition of each outbox.
const (
	createMarkersSQL = `CREATE TABLE IF NOT EXISTS %s (outbox uuid, writer integer, pipeline text NOT NULL, target text NOT NULL, ` +
		`delivered bigint NOT NULL, rejected text NOT NULL DEFAULT 'null', updated timestamptz NOT NULL DEFAULT now(), PRIMARY KEY (outbox, writer));`
	// Since even a repeat writes, its commit waits for the synchronous standbys to have the first.
	lockMarkerSQL = `INSERT INTO %s (outbox, writer, pipeline, target, delivered) VALUES ($1, $2, $3, $4, $5)
ON CONFLICT (outbox, writer) DO UPDATE SET updated = now() RETURNING delivered, CASE delivered WHEN $6 THEN rejected ELSE 'null' END`
	moveMarkerSQL = `UPDATE %s SET delivered = $3, rejected = $4 WHERE outbox = $1 AND writer = $2`
	skipSQL       = `INSERT INTO %s (outbox, writer, pipeline, target, delivered) VALUES ('%s', %d, %s, %s, %d) ` +
		`ON CONFLICT (outbox, writer) DO UPDATE SET delivered = excluded.delivered;`
)

// marker is what the database has committed of one partition.
type marker struct {
	delivered int64       // the offset after its last row
	rejected  []rejection // of the delivery at hand, if that was the last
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
		d.UID.String(), fmt.Sprint(d.Partition), s.env.Pipeline, s.Table.String(), fmt.Sprint(d.Start), fmt.Sprint(d.To))
	if err != nil {
		return m, err
	}
	m.delivered = pg.Int(row[0])
	if err := json.Unmarshal([]byte(row[1]), &m.rejected); err != nil {
		return m, fmt.Errorf("read the column rejected of %s: %w", s.markers(), err)
	}
	return m, nil
}

func (s *sink) moveMarker(ctx context.Context, d connectors.Delivery, rejected []rejection) error {
	text, err := json.Marshal(rejected)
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
