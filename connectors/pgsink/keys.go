package pgsink

import (
	"context"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/operators/columnar"
)

// ListKeys implements sqlsink.Database.
func (t *target) ListKeys(ctx context.Context, env connectors.Env, key *columnar.Schema, emit func(*columnar.Batch) error) error {
	conn, err := t.Connect(ctx, pg.Session{Dir: env.Dir})
	if err != nil {
		return err
	}
	defer conn.Close()
	table, err := conn.Table(ctx, t.Table)
	if err != nil || table == nil {
		return err
	}
	var selected []string
	var texts []flat.KeyText
	for i, c := range key.Columns {
		column := table.Column(t.Rows.Key[i])
		if column == nil {
			return nil // the first delivery reports it
		}
		expression, text := pg.Ident(column.Name), flat.KeyText{Hex: c.Type.Kind == columnar.Bytes}
		if c.Type.Kind == columnar.Timestamp {
			expression = "(extract(epoch FROM " + expression + "::timestamptz) * 1000000)::numeric(1000)"
		}
		switch column.Type {
		case pg.Timestamp, pg.Date:
			text.Zone = t.Zone
		case pg.Char:
			expression += "::text" // without its padding
		}
		selected, texts = append(selected, expression), append(texts, text)
	}
	if err := conn.Run(ctx, "BEGIN READ ONLY; "+pg.LocalSettings+"; SET LOCAL statement_timeout = 0"); err != nil {
		return err
	}
	keys, rows := flat.NewKeys(key, texts, emit), conn.ExecParams(ctx, "SELECT "+list(selected)+" FROM "+t.Table.SQL(), nil, nil, nil, nil)
	for rows.NextRow() {
		if err := keys.Add(rows.Values()); err != nil {
			return err
		}
	}
	if _, err := rows.Close(); err != nil {
		return pg.Classify(err)
	}
	return keys.Flush()
}
