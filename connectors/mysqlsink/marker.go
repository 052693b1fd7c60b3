package mysqlsink

import (
	"bytes"
	"compress/zlib"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// The statements of the table of markers. The column rejected has JSON in the zlib format, since one statement
// must hold a delivery's rejections. The columns created and witness are an identity.
const (
	createMarkersSQL = `CREATE TABLE IF NOT EXISTS %s (outbox VARCHAR(36), writer INT, pipeline TEXT NOT NULL, target TEXT NOT NULL, ` +
		`delivered BIGINT NOT NULL, nonce TEXT, rejected LONGBLOB, created TEXT, witness MEDIUMTEXT, updated DATETIME(6) NOT NULL, ` +
		`PRIMARY KEY (outbox, writer)) ENGINE = InnoDB COLLATE utf8mb4_bin;`
	// Since even a repeat writes, its commit waits for the semi-synchronous replicas to have the first.
	lockMarkerSQL = `INSERT INTO %s (outbox, writer, pipeline, target, delivered, updated) VALUES ('%s', %d, %s, %s, %d, NOW(6))
ON DUPLICATE KEY UPDATE updated = NOW(6)`
	ownMarkerSQL = `SELECT delivered, nonce, created, witness, IF(delivered > %d, rejected, NULL) FROM %s WHERE outbox = '%s' AND writer = %d FOR UPDATE`
	// nearestMarkerSQL selects that of a sqlsink.Survey, and whether it is the writer's.
	nearestMarkerSQL = `SELECT delivered, nonce, created, witness, outbox = '%s' AND writer = %d AS own FROM %s
WHERE outbox = '%[1]s' OR %[4]t AND pipeline = %s AND target = %s ORDER BY own DESC, outbox DESC, updated DESC LIMIT 1`
	moveMarkerSQL = `UPDATE %s SET delivered = %d, nonce = %s, rejected = X'%x', created = %s, witness = %s WHERE outbox = '%s' AND writer = %d`
)

func (t *target) markers() mysqlconn.Name {
	return mysqlconn.Name{Database: t.Table.Database, Table: sqlsink.MarkersTable}
}

func (s *session) lockMarker(ctx context.Context, d connectors.Delivery) (m sqlsink.Marker, err error) {
	markers := s.markers().SQL()
	if err := s.conn.Run(ctx, fmt.Sprintf(lockMarkerSQL, markers, d.UID, d.Partition, mysqlconn.Literal(s.env.Pipeline), mysqlconn.Literal(s.Table.String()), d.Start)); err != nil {
		return m, err
	}
	row, err := s.conn.Row(ctx, fmt.Sprintf(ownMarkerSQL, d.From, markers, d.UID, d.Partition))
	if err != nil {
		return m, err
	}
	m.Delivered, m.Nonce = integer(row[0]), row[1]
	if m.Rejected, err = unpack(row[4]); err != nil {
		return m, fmt.Errorf("read the column rejected of %s: %w", s.markers(), err)
	}
	m.Replaced, err = s.identify(ctx, identity{row[2], row[3]})
	return m, err
}

func (s *session) MoveMarker(ctx context.Context, d connectors.Delivery, o sqlsink.Outcome) error {
	witness, err := s.chooseWitness(ctx)
	if err != nil {
		return err
	}
	return s.conn.Run(ctx, fmt.Sprintf(moveMarkerSQL, s.markers().SQL(), d.To, mysqlconn.Literal(o.Nonce), pack(o.Rejected),
		mysqlconn.Literal(s.identity.created), mysqlconn.Literal(witness), d.UID, d.Partition))
}

func (t *target) Survey(ctx context.Context, env connectors.Env, conn sqlsink.Conn, d connectors.Delivered) (sqlsink.Survey, error) {
	s, err := t.newSession(ctx, env, conn)
	if err != nil {
		return sqlsink.Survey{}, err
	}
	found, err := s.survey(ctx, d)
	if err == nil {
		err = s.Rollback(ctx)
	}
	return found, s.explain(ctx, err)
}

// survey reads the marker and its witness from one snapshot, since a delivery may replace both meanwhile.
func (s *session) survey(ctx context.Context, d connectors.Delivered) (f sqlsink.Survey, _ error) {
	if err := s.run(ctx, limitsSQL, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "BEGIN"); err != nil {
		return f, err
	}
	nearest, err := s.conn.Query(ctx, fmt.Sprintf(nearestMarkerSQL, d.UID, d.Partition, s.markers().SQL(),
		d.Inherits, mysqlconn.Literal(s.env.Pipeline), mysqlconn.Literal(s.Table.String())))
	if err != nil && !isMissing(err) {
		return f, err
	}
	if len(nearest) == 0 {
		return sqlsink.Survey{Absent: isMissing(s.conn.Run(ctx, s.touchSQL()))}, nil
	}
	row := nearest[0]
	f = sqlsink.Survey{Marked: true, Own: row[4] == "1", Identified: row[3] != ""}
	f.Delivered, f.Nonce = integer(row[0]), row[1]
	if err = s.conn.Run(ctx, s.touchSQL()); isMissing(err) {
		f.Absent, err = true, nil
	} else if err == nil {
		f.Replaced, err = s.identify(ctx, identity{row[2], row[3]})
	}
	return f, err
}

// Pipelines implements sqlsink.Database.
func (t *target) Pipelines(ctx context.Context, env connectors.Env, conn sqlsink.Conn) ([]string, error) {
	s, err := t.newSession(ctx, env, conn)
	if err != nil {
		return nil, err
	}
	rows, err := s.conn.Query(ctx, "SELECT DISTINCT pipeline FROM "+s.markers().SQL()+" WHERE target = "+mysqlconn.Literal(s.Table.String()))
	if isMissing(err) {
		return nil, nil
	}
	return slices.Concat(rows...), s.explain(ctx, err)
}

// HasRows implements sqlsink.Database.
func (t *target) HasRows(ctx context.Context, env connectors.Env, conn sqlsink.Conn) (bool, error) {
	s, err := t.newSession(ctx, env, conn)
	if err != nil {
		return false, err
	}
	found, err := s.find(ctx, anyRow)
	return found, s.explain(ctx, err)
}

func pack(rejected []sqlsink.Rejection) []byte {
	if len(rejected) == 0 {
		return nil
	}
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	_ = json.NewEncoder(w).Encode(rejected) // neither the type nor the buffer can fail
	_ = w.Close()
	return packed.Bytes()
}

func unpack(packed string) (rejected []sqlsink.Rejection, _ error) {
	if packed == "" {
		return nil, nil
	}
	r, err := zlib.NewReader(strings.NewReader(packed))
	if err == nil {
		err = json.NewDecoder(r).Decode(&rejected)
	}
	return rejected, err
}
