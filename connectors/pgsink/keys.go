package pgsink

import (
	"cmp"
	"context"
	"encoding/hex"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// keysPerBatch is the size of the batches that a keyLister emits.
const keysPerBatch = 4096

// keyLister reads the keys of a target back into the pipeline's types.
type keyLister struct {
	*target
	schema *columnar.Schema // of the key, in its order
}

// planKeys returns OutboxPlan.Keys, or nil if the sink has no table whose key can be read back.
func (t *target) planKeys(in connectors.SinkInput) func(context.Context, connectors.Env, func(*columnar.Batch) error) error {
	if !in.Table || len(in.Key) == 0 || len(in.Key) != len(t.rows.Key) {
		return nil
	}
	var columns []columnar.Column
	for _, name := range in.Key {
		i := in.Schema.Index(name.Text)
		if i < 0 || in.Schema.Columns[i].Type.Nested() && in.Schema.Columns[i].Type.Kind != columnar.JSON {
			return nil
		}
		columns = append(columns, in.Schema.Columns[i])
	}
	schema, err := columnar.NewSchema(columns...)
	if err != nil {
		return nil
	}
	return keyLister{t, schema}.list
}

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
	var columns []*pg.Column
	for i, c := range l.schema.Columns {
		name := l.rows.Key[i]
		if table.Column(name) == nil {
			return nil // the first delivery reports it
		}
		text := pg.Ident(name)
		if c.Type.Kind == columnar.Timestamp {
			text = "(extract(epoch FROM " + text + "::timestamptz) * 1000000)::numeric(1000)"
		}
		selected, columns = append(selected, text), append(columns, table.Column(name))
	}
	if err := conn.Run(ctx, "BEGIN READ ONLY; "+pg.LocalSettings+"; SET LOCAL statement_timeout = 0"); err != nil {
		return err
	}
	return l.read(ctx, conn, "SELECT "+list(selected)+" FROM "+l.Table.SQL(), columns, emit)
}

// read leaves out a key that the pipeline's types cannot hold: the sink has not written that row.
func (l keyLister) read(ctx context.Context, conn *pg.Conn, query string, columns []*pg.Column, emit func(*columnar.Batch) error) error {
	var buffers []*columnar.Buffer
	for _, c := range l.schema.Columns {
		buffers = append(buffers, columnar.NewBuffer(c.Type, 0))
	}
	n := 0
	truncate := func() {
		for _, b := range buffers {
			b.Truncate(n)
		}
	}
	flush := func() error {
		batch := &columnar.Batch{Schema: l.schema, Rows: n, Cols: make([]arrow.Array, len(buffers))}
		for i, b := range buffers {
			batch.Cols[i] = b.Array()
		}
		defer truncate()
		n = 0
		return emit(batch)
	}
	rows := conn.ExecParams(ctx, query, nil, nil, nil, nil)
	for rows.NextRow() {
		fits := true
		for i, text := range rows.Values() {
			fits = fits && text != nil && l.appendKey(buffers[i], columns[i], text)
		}
		if !fits {
			truncate()
		} else if n++; n == keysPerBatch {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	if _, err := rows.Close(); err != nil || n == 0 {
		return pg.Classify(err)
	}
	return flush()
}

// appendKey reports whether the value fits the buffer's type.
func (l keyLister) appendKey(b *columnar.Buffer, c *pg.Column, text []byte) bool {
	switch b.Type.Kind {
	case columnar.Int64, columnar.Decimal, columnar.Timestamp:
		number, end := scalar.Scan(text, 0)
		units, err := number.Scaled(int(b.Type.Scale), false)
		if b.Type.Kind == columnar.Timestamp && (c.Type == pg.Timestamp || c.Type == pg.Date) {
			wall := time.UnixMicro(units).UTC()
			units = time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), wall.Second(), wall.Nanosecond(), cmp.Or(l.zone, time.UTC)).UnixMicro()
		}
		b.AppendInt64(units)
		return err == nil && end > 0 && end == len(text)
	case columnar.Float64:
		value, err := strconv.ParseFloat(string(text), 64)
		b.AppendFloat64(value)
		return err == nil
	case columnar.Bool:
		value, err := strconv.ParseBool(string(text))
		b.AppendBool(value)
		return err == nil
	case columnar.Bytes:
		value, err := hex.DecodeString(strings.TrimPrefix(string(text), `\x`))
		b.AppendBytes(value)
		return err == nil
	}
	b.AppendBytes(text)
	return true
}
