package pgsink

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

const (
	// chunkBytes is the text of one COPY. It bounds the sink's memory, and what a rejected row makes it send again.
	chunkBytes = 4 << 20
	// fanOut is the number of parts into which rejected rows are split. Halving would send each row
	// twice as often, and need twice the statements if all are bad.
	fanOut = 8
	// maxErrorText is the number of characters kept of a rejection, which may quote a value.
	maxErrorText = 500
)

// rowFaults lists the SQLSTATEs and classes that a row causes: invalid data, a violated constraint, a value too
// large for an index or too deep for the stack, and a trigger's RAISE EXCEPTION.
var rowFaults = []string{"22", "23", "54000", "54001", "P0001"}

// chunk is rows in the text format of COPY.
type chunk struct {
	text []byte
	rows []chunkRow
}

type chunkRow struct {
	id         connectors.RowID
	begin, end int // in chunk.text
	deleted    bool
}

func (c *chunk) reset() { c.text, c.rows = c.text[:0], c.rows[:0] }

// loader writes rows within one transaction.
type loader struct {
	*chunk
	conn       *pg.Conn
	target     *target
	table      *pg.Table
	encoder    *encoder
	statements statements
	progress   func()     // postpones the timeout
	staged     bool       // the staging table may hold rows
	only       *secondTry // nil: all rows are written
	held       conflicts
	rejected   []rejection
}

// newLoader reads the table's columns anew, since the server would round values for one that was narrowed.
func (t *target) newLoader(ctx context.Context, conn *pg.Conn, buffer *chunk, progress func()) (*loader, error) {
	table, err := conn.Table(ctx, t.Table)
	if err != nil {
		return nil, err
	}
	if table == nil { // despite the lock, its schema can be renamed
		return nil, connectors.Transient(fmt.Errorf("%s was renamed", t.Table))
	}
	e, err := t.newEncoder(table)
	if err != nil {
		return nil, err
	}
	if t.nullableKey() != nil {
		indexes, err := uniqueIndexes(ctx, conn, table)
		if err != nil {
			return nil, err
		}
		e.nullKeys = t.takesNullKeys(table, indexes)
	}
	buffer.reset()
	l := &loader{chunk: buffer, conn: conn, target: t, table: table, encoder: e, statements: t.statements(e.nullKeys), progress: progress, held: conflicts{}}
	if t.upserts() {
		err = conn.Run(ctx, l.statements.stage)
	}
	return l, err
}

func (l *loader) load(ctx context.Context, batches iter.Seq2[connectors.OutboxBatch, error]) error {
	for b, err := range batches {
		if err != nil {
			return err
		}
		l.encoder.bind(b.Batch)
		for i := range b.Rows {
			r := chunkRow{id: connectors.RowID{Offset: b.Offset, Row: int32(i)}, deleted: b.Back != nil && b.Back[i]}
			if l.add(r); len(l.text) >= chunkBytes {
				if err := l.flush(ctx); err != nil {
					return err
				}
			}
		}
	}
	if err := l.flush(ctx); err != nil {
		return err
	}
	return l.resolve(ctx)
}

// add adds a row of the encoder's batch to the chunk, or to the rejections.
func (l *loader) add(r chunkRow) {
	r.begin = len(l.text)
	text, err := l.encoder.encode(l.text, int(r.id.Row), r.deleted)
	switch r.end = len(text); {
	case l.only != nil && !l.only.takes(r.id, text[r.begin:], l.encoder):
	case err == nil:
		l.text, l.rows = text, append(l.rows, r)
	case r.deleted && errors.Is(err, errNullKey): // the table cannot have that row
	default:
		l.rejected = append(l.rejected, newRejection(r.id, err.Error()))
	}
}

func (l *loader) flush(ctx context.Context) error {
	defer l.reset()
	if len(l.rows) == 0 {
		return nil
	}
	return l.apply(ctx, l.statements, l.rows, func(rows []chunkRow, fault *rowFault) {
		switch {
		case fault == nil:
			l.supersede(rows)
		case l.target.upserts() && slices.Contains(conflictCodes, fault.code):
			l.hold(rows[0], newRejection(rows[0].id, fault.text))
		default:
			l.rejected = append(l.rejected, newRejection(rows[0].id, fault.text))
		}
	})
}

// rowFault is why the server rejects a row.
type rowFault struct{ code, text string }

// apply writes rows under a savepoint. If the server rejects one, it finds it by applying them in parts, in order.
// It calls done for each part that was written, and with a fault for each row that was not.
func (l *loader) apply(ctx context.Context, s statements, rows []chunkRow, done func([]chunkRow, *rowFault)) error {
	l.progress()
	sql := s.write(l.staged, slices.ContainsFunc(rows, func(r chunkRow) bool { return r.deleted }))
	l.staged = true
	text := l.text[rows[0].begin:rows[len(rows)-1].end]
	_, err := l.conn.CopyFrom(ctx, bytes.NewReader(text), "SAVEPOINT part; "+sql+"; RELEASE part")
	if err == nil {
		done(rows, nil)
		return nil
	}
	server, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || !slices.ContainsFunc(rowFaults, func(code string) bool { return strings.HasPrefix(server.Code, code) }) {
		return pg.Classify(err)
	}
	if err := l.conn.Run(ctx, "ROLLBACK TO part; RELEASE part"); err != nil {
		return err
	}
	if len(rows) == 1 {
		done(rows, &rowFault{server.Code, fmt.Sprintf("SQLSTATE %s: %s", server.Code, strings.TrimSuffix(server.Message+": "+server.Detail, ": "))})
		return nil
	}
	for part := range slices.Chunk(rows, (len(rows)+fanOut-1)/fanOut) {
		if err := l.apply(ctx, s, part, done); err != nil {
			return err
		}
	}
	return nil
}

func newRejection(id connectors.RowID, why string) rejection {
	return rejection{id, fmt.Sprintf("%.*s", maxErrorText, why)}
}

// rejections returns the rejected rows in their order.
func (l *loader) rejections() []rejection {
	slices.SortFunc(l.rejected, func(a, b rejection) int { return compareIDs(a.RowID, b.RowID) })
	return l.rejected
}

func compareIDs(a, b connectors.RowID) int {
	return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Row, b.Row))
}
