package pgsink

import (
	"context"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/operators/columnar"
)

// keyLister reads the keys of a target back into the pipeline's types.
type keyLister struct {
	*target
	schema *columnar.Schema // of the key, in its order
}

// list implements connectors.OutboxPlan.Keys.
func (l keyLister) list(ctx context.Context, env connectors.Env, emit func(*columnar.Batch) error) error {
	conn, err := l.Connect(ctx, pg.Session{Dir: env.Dir})
	if err != nil {
		return err
	}
	defer conn.Close()
	table, err := conn.Table(ctx, l.Table)
	if err != nil || table == nil {
		return err
	}
	var selected []string
	var texts []flat.KeyText
	for i, c := range l.schema.Columns {
		column := table.Column(l.rows.Key[i])
		if column == nil {
			return nil // the first delivery reports it
		}
		expression, text := pg.Ident(column.Name), flat.KeyText{Hex: c.Type.Kind == columnar.Bytes}
		if c.Type.Kind == columnar.Timestamp {
			expression = "(extract(epoch FROM " + expression + "::timestamptz) * 1000000)::numeric(1000)"
		}
		switch column.Type {
		case pg.Timestamp, pg.Date:
			text.Zone = l.zone
		case pg.Char:
			expression += "::text" // without its padding
		}
		selected, texts = append(selected, expression), append(texts, text)
	}
	if err := conn.Run(ctx, "BEGIN READ ONLY; "+pg.LocalSettings+"; SET LOCAL statement_timeout = 0"); err != nil {
		return err
	}
	keys, rows := flat.NewKeys(l.schema, texts, emit), conn.ExecParams(ctx, "SELECT "+list(selected)+" FROM "+l.Table.SQL(), nil, nil, nil, nil)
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
