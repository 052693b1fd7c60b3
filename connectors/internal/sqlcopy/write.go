package sqlcopy

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// The limits of the rows that wait, in all tables together. They bound the sink's memory.
const (
	bufferBytes = 4 << 20
	bufferLines = 1 << 15
)

// buffer collects rows by table, so that small transactions of the source share statements.
type buffer struct {
	text    []byte
	lines   int
	batches []*batch
	byTable map[*table]*batch // the last of each

	spare []line   // for the next batch
	cut   [][]byte // for Rows.Lines
}

// batch is changes of one table with one definition, in order.
type batch struct {
	*encoder
	record *record
	table  *table
	lines  []line
}

func (b *buffer) reset() {
	if b.batches != nil {
		b.spare = b.batches[0].lines[:0]
	}
	*b = buffer{text: b.text[:0], byTable: map[*table]*batch{}, spare: b.spare, cut: b.cut}
}

// collect adds the rows of a Change to the buffer, and writes that once it is full.
func (a *attempt) collect(ctx context.Context, r *record, t *table, e dbcopy.Event) error {
	buf := &a.buffer
	b := buf.byTable[t]
	if b == nil || b.source != e.Table {
		b, buf.spare = &batch{newEncoder(a.conn, e.Table, t), r, t, buf.spare}, nil
		buf.byTable[t], buf.batches = b, append(buf.batches, b)
	}
	b.bind(e.Rows)
	for row := range e.Rows.Rows {
		text, l, err := b.encode(buf.text, e.Rows, row)
		if err != nil {
			return err
		}
		buf.text, b.lines = text, append(b.lines, l)
	}
	buf.lines += e.Rows.Rows
	if len(buf.text) < bufferBytes && buf.lines < bufferLines {
		return nil
	}
	return a.flush(ctx)
}

func (a *attempt) flush(ctx context.Context) error {
	defer a.buffer.reset()
	for _, b := range a.buffer.batches {
		if err := a.timed(ctx, func(ctx context.Context) error { return a.write(ctx, b) }); err != nil {
			return b.record.blame(err)
		}
	}
	return nil
}

func (a *attempt) write(ctx context.Context, b *batch) error {
	if len(b.source.Key) == 0 {
		return a.writeKeyless(ctx, b)
	}
	if b.table != b.record.Copy && !slices.ContainsFunc(b.lines, func(l line) bool { return l.deleted || l.omitted != "" }) {
		if loaded, err := a.conn.Load(ctx, a.buffer.rows(b, b.lines, line{})); loaded || err != nil {
			return err
		}
	}
	for rest := b.lines; len(rest) > 0; {
		var lines []line
		lines, rest = lastChanges(a.buffer.text, rest)
		if err := a.writeDistinct(ctx, b, lines); err != nil {
			return err
		}
	}
	return nil
}

// writeKeyless inserts first, so that each delete finds its row.
func (a *attempt) writeKeyless(ctx context.Context, b *batch) error {
	if rows := a.buffer.rows(b, b.lines, line{}); len(rows.Lines) > 0 {
		if _, err := a.conn.Load(ctx, rows); err != nil {
			return err
		}
	}
	return a.writeDeletes(ctx, b, b.lines)
}

func (a *attempt) writeDeletes(ctx context.Context, b *batch, lines []line) error {
	if rows := a.buffer.rows(b, lines, line{deleted: true}); len(rows.Lines) > 0 {
		return a.conn.Delete(ctx, rows)
	}
	return nil
}

// writeDistinct writes lines whose keys differ. An upsert without a column leaves its value as it is.
func (a *attempt) writeDistinct(ctx context.Context, b *batch, lines []line) error {
	err := a.writeDeletes(ctx, b, lines)
	var written []string
	for _, l := range lines {
		if err == nil && !l.deleted && !slices.Contains(written, l.omitted) {
			written = append(written, l.omitted)
			err = a.conn.Upsert(ctx, a.buffer.rows(b, lines, l))
		}
	}
	return err
}

// rows returns the lines that have the same columns as one, valid until the next call.
func (b *buffer) rows(of *batch, lines []line, like line) Rows {
	b.cut = b.cut[:0]
	for _, l := range lines {
		if l.deleted == like.deleted && l.omitted == like.omitted {
			b.cut = append(b.cut, b.text[l.begin:l.end])
		}
	}
	return Rows{of.table.Name, of.columnsOf(like), b.cut}
}

// lastChanges keeps one change of each key, in place, since a statement cannot change a row twice. That is the
// last, unless one omits a value that an earlier one has. It and the key's further changes are returned for later.
func lastChanges(text []byte, lines []line) (now, later []line) {
	const postponed = -1
	places := make(map[string]int, len(lines))
	now = lines[:0]
	for _, l := range lines {
		key := text[l.begin:l.keyEnd]
		switch i, seen := places[string(key)]; {
		case !seen:
			places[string(key)], now = len(now), append(now, l)
		case i == postponed, l.omitted != "" && l.omitted != now[i].omitted:
			places[string(key)], later = postponed, append(later, l)
		default:
			now[i] = l
		}
	}
	return now, later
}
