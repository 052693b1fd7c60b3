package mysqlsink

import (
	"context"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/operators/columnar"
)

func (t *target) ListKeys(ctx context.Context, env connectors.Env, key *columnar.Schema, emit func(*columnar.Batch) error) error {
	s, err := t.connect(ctx, env)
	if err != nil {
		return err
	}
	defer s.Close()
	if err := s.conn.Run(ctx, t.touchSQL()); err != nil && !isMissing(err) { // a hidden table must not pass for empty
		return s.explain(ctx, err)
	}
	table, err := s.conn.Table(ctx, t.Table)
	if err != nil || table == nil {
		return err
	}
	selected, texts := make([]string, len(key.Columns)), make([]flat.KeyText, len(key.Columns))
	for i, c := range key.Columns {
		column := table.Column(t.Rows.Key[i])
		if column == nil {
			return nil // the first delivery reports it
		}
		selected[i] = column.Select()
		if c.Type.Kind == columnar.Timestamp {
			selected[i] = "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', " + selected[i] + ")"
		}
		if column.Kind == mysqlconn.DateTime || column.Kind == mysqlconn.Date {
			texts[i].Zone = t.Zone
		}
	}
	timeLimit := "max_execution_time"
	if s.conn.MariaDB {
		timeLimit = "max_statement_time"
	}
	if err := s.conn.Run(ctx, "SET net_write_timeout = 3600, "+timeLimit+" = 0"); err != nil {
		return err
	}
	keys := flat.NewKeys(key, texts, emit)
	if err := s.conn.Scan(ctx, "SELECT "+list(selected)+" FROM "+t.Table.SQL(), keys.Add); err != nil {
		return err
	}
	return keys.Flush()
}
