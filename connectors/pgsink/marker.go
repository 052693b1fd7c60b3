package pgsink

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
)

// The statements of the table of markers, which has a row for each partition of each outbox.
const (
	createMarkersSQL = `CREATE TABLE IF NOT EXISTS %s (outbox uuid, writer integer, pipeline text NOT NULL, target text NOT NULL, ` +
		`delivered bigint NOT NULL, rejected text NOT NULL DEFAULT 'null', updated timestamptz NOT NULL DEFAULT now(), relation regclass, PRIMARY KEY (outbox, writer));`
	// A regclass follows its table through a dump and restore, but not through a drop and create. A table
	// can lack the column; see addRelation.
	addRelationSQL    = `ALTER TABLE %s ADD COLUMN IF NOT EXISTS relation regclass;`
	markedRelationSQL = `pg_catalog.to_jsonb(m)->>'relation'`
	setRelationSQL    = `UPDATE %s SET relation = $3 WHERE outbox = $1 AND writer = $2`
	// Since even a repeat writes, its commit waits for the synchronous standbys to have the first.
	lockMarkerSQL = `INSERT INTO %s AS m (outbox, writer, pipeline, target, delivered) VALUES ($1, $2, $3, $4, $5)
ON CONFLICT (outbox, writer) DO UPDATE SET updated = now() RETURNING delivered, CASE WHEN delivered > $6 THEN rejected ELSE 'null' END, $7::regclass, ` + markedRelationSQL
	moveMarkerSQL = `UPDATE %s SET delivered = $3, rejected = $4 WHERE outbox = $1 AND writer = $2`
)

// markers names the table of markers.
func (t *target) markers() pg.Name {
	return pg.Name{Schema: t.Table.Schema, Table: sqlsink.MarkersTable}
}

// lockMarker waits for any other attempt at the partition, and keeps later ones waiting.
func (s *session) lockMarker(ctx context.Context, d connectors.Delivery) (m sqlsink.Marker, err error) {
	row, err := s.conn.Row(ctx, fmt.Sprintf(lockMarkerSQL, s.markers().SQL()),
		d.UID.String(), fmt.Sprint(d.Partition), s.env.Pipeline, s.Table.String(), fmt.Sprint(d.Start), fmt.Sprint(d.From), s.Table.SQL())
	if err != nil {
		return m, err
	}
	relation := row[3]
	if m.Replaced = relation != "" && relation != row[2]; m.Replaced {
		return m, nil
	}
	if relation == "" && s.marksRelation {
		if _, err := s.conn.Query(ctx, fmt.Sprintf(setRelationSQL, s.markers().SQL()), d.UID.String(), fmt.Sprint(d.Partition), s.Table.SQL()); err != nil {
			return m, err
		}
	}
	m.Delivered = pg.Int(row[0])
	if strings.HasPrefix(row[1], "[") { // earlier releases stored only the list
		row[1] = `{"rows":` + row[1] + "}"
	}
	if err := json.Unmarshal([]byte(row[1]), &m.Outcome); err != nil {
		return m, fmt.Errorf("read the column rejected of %s: %w", s.markers(), err)
	}
	return m, nil
}

func (s *session) MoveMarker(ctx context.Context, d connectors.Delivery, o sqlsink.Outcome) error {
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	_, err = s.conn.Query(ctx, fmt.Sprintf(moveMarkerSQL, s.markers().SQL()), d.UID.String(), fmt.Sprint(d.Partition), fmt.Sprint(d.To), string(text))
	return err
}

// addRelation adds that column to the markers of an earlier release, and reports whether it could: not every user can.
func (s *session) addRelation(ctx context.Context, conn *pg.Conn) (bool, error) {
	alter := fmt.Sprintf(addRelationSQL, s.markers().SQL())
	err := conn.Run(ctx, "SET LOCAL lock_timeout = '1s'; "+alter)
	if pg.Code(err) == "" {
		return err == nil, err
	}
	s.warnedOfMarkers.Do(func() {
		sqlsink.Warn(s.env, "it cannot notice if %s is dropped and created again, because it could not add a column to %s; as the owner of that table, run: %s", s.Table, s.markers(), alter)
	})
	return false, nil
}
