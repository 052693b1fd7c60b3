package mysqlsink

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// keysPerDelete keeps a condition within the memory of the range optimizer, without which it reads the whole table.
	keysPerDelete = 200
	// packetSlack is room in a packet for all that is neither a row nor a name.
	packetSlack = 256
	// pingEvery keeps the server from taking a worker for frozen that only skips or rejects rows.
	pingEvery = 2 * time.Second
)

// conflicts lists the errors that depend on other rows: unique indexes and foreign keys.
var conflicts = []int{1062, 1586, 1216, 1217, 1451, 1452}

// rowFaults lists the other errors that a row causes.
var rowFaults = []int{
	1048, 1118, 1264, 1265, 1292, 1365, 1367, 1406, 1416, 1525, 1690, 6136, 6138, // a value or row that does not fit
	1916, 1917, 1918, // a value that MariaDB cannot convert
	1300, 1366, 3854, 3988, // a character
	3037, 3548, 3616, 3617, 3643, // a geometry
	3140, 3141, 3151, 3156, 3157, 3751, 3752, 3903, 3904, 3907, // JSON, or an index on an expression
	1526, 1644, 3819, 4025, // no partition, a trigger's SIGNAL, a CHECK
}

// writer implements sqlsink.Writer.
type writer struct {
	*session
	*encoder
	table          *table
	insert, delete form
	pinged         time.Time
	written        []byte // the last line that was inserted or updated
	scratch        []byte
}

func (s *session) NewWriter(ctx context.Context) (sqlsink.Writer, error) {
	table, err := s.describe(ctx)
	if err != nil {
		return nil, err
	}
	if table == nil {
		return nil, connectors.Transient(fmt.Errorf("the user has lost its rights on %s", s.Table))
	}
	e, err := s.newEncoder(table)
	if err := errors.Join(err, s.tableFaults(table)); err != nil {
		return nil, err
	}
	var names, updates []string
	for _, f := range e.fields { // with the key, which ON UPDATE CURRENT_TIMESTAMP would change otherwise
		names, updates = append(names, f.name), append(updates, f.name+" = VALUES("+f.name+")")
	}
	w := &writer{session: s, encoder: e, table: table, pinged: time.Now()}
	w.insert = form{head: fmt.Sprintf("INSERT INTO %s (%s) VALUES ", s.Table.SQL(), list(names)), separator: ",", maxItems: math.MaxInt}
	if s.Upserts() {
		w.insert.tail = " ON DUPLICATE KEY UPDATE " + list(updates)
		// In a small table the server would rather scan, and wait for the rows of other writers.
		w.delete = form{head: "DELETE " + s.Table.SQL() + " FROM " + w.byKey() + " WHERE ", separator: " OR ", maxItems: keysPerDelete}
	}
	e.maxLine = s.maxPacket - packetSlack - len(w.insert.head) - len(w.insert.tail)
	s.writer = w
	s.statement.conn = s.conn
	s.statement.maxBytes = min(statementBytes, s.maxPacket-packetSlack)
	return w, nil
}

// byKey names the table for a statement that finds rows by their keys.
func (w *writer) byKey() string {
	return w.Table.SQL() + " FORCE INDEX (" + mysqlconn.Ident(w.keyIndex(w.table)) + ")"
}

func (w *writer) Bind(ctx context.Context, b *columnar.Batch) error {
	w.bind(b)
	if time.Since(w.pinged) < pingEvery {
		return nil
	}
	w.pinged = time.Now()
	return w.conn.Run(ctx, "DO 0")
}

func (w *writer) Write(ctx context.Context, text []byte, rows []sqlsink.Row) (*sqlsink.RowFault, error) {
	if err := w.conn.Run(ctx, "SAVEPOINT part"); err != nil {
		return nil, err
	}
	if w.Upserts() {
		rows = w.lastChanges(text, rows)
	}
	err := w.remove(ctx, text, rows)
	if err == nil {
		err = w.put(ctx, text, rows)
	}
	code := mysqlconn.Code(err)
	if conflict := slices.Contains(conflicts, code); conflict || slices.Contains(rowFaults, code) {
		return &sqlsink.RowFault{Text: fmt.Sprintf("error %d: %s", code, mysqlconn.Message(err)), Conflict: conflict}, w.conn.Run(ctx, "ROLLBACK TO part")
	}
	return nil, err
}

// lastChanges returns the last change of each key, in their order and valid until the next call.
func (w *writer) lastChanges(text []byte, rows []sqlsink.Row) []sqlsink.Row {
	first := rows[0].Begin
	lines, seen := string(text[first:rows[len(rows)-1].End]), make(map[string]struct{}, len(rows)) // one copy for all keys
	w.changes = w.changes[:0]
	for _, r := range slices.Backward(rows) {
		seen[lines[r.Begin-first:][:len(w.keyOf(text[r.Begin:r.End]))]] = struct{}{}
		if len(seen) > len(w.changes) {
			w.changes = append(w.changes, r)
		}
	}
	slices.Reverse(w.changes)
	return w.changes
}

// remove applies the deletes among rows.
func (w *writer) remove(ctx context.Context, text []byte, rows []sqlsink.Row) error {
	w.statement.begin(w.delete)
	for _, r := range rows {
		if !r.Deleted {
			continue
		}
		if err := w.statement.add(ctx, w.pairs(text[r.Begin:r.End], " <=> ", " AND ")); err != nil {
			return err
		}
	}
	return w.statement.flush(ctx)
}

// put inserts or upserts the other rows.
func (w *writer) put(ctx context.Context, text []byte, rows []sqlsink.Row) error {
	w.statement.begin(w.insert)
	var line []byte
	for _, r := range rows {
		if r.Deleted {
			continue
		}
		line = text[r.Begin:r.End]
		updated, err := w.updateNullKey(ctx, line)
		if err == nil && !updated {
			err = w.statement.add(ctx, line)
		}
		if err != nil {
			return err
		}
	}
	err := w.statement.flush(ctx)
	if err == nil && line != nil {
		w.written = append(w.written[:0], line...)
	}
	return err
}

// updateNullKey updates the row of a key that has a null, if it exists. An upsert would add a second one, since
// no two nulls are equal to a unique index. Nobody adds the row meanwhile: a key has one writer.
func (w *writer) updateNullKey(ctx context.Context, line []byte) (updated bool, _ error) {
	key := w.keyOf(line)
	if !bytes.Contains(key, []byte(null)) {
		return false, nil
	}
	where := " WHERE " + string(w.pairs(key, " <=> ", " AND "))
	if rows, err := w.conn.Query(ctx, "SELECT 1 FROM "+w.byKey()+where+" FOR UPDATE"); err != nil || len(rows) == 0 {
		return false, err
	}
	return true, w.conn.Run(ctx, "UPDATE "+w.byKey()+" SET "+string(w.pairs(line, " = ", ", "))+where)
}

// pairs joins each value of a line with its column's name. The result is valid until the next call.
func (w *writer) pairs(line []byte, operator, separator string) []byte {
	w.scratch = w.scratch[:0]
	for i := 0; len(line) > 0; i++ {
		var value []byte
		value, line, _ = bytes.Cut(line, []byte(","))
		w.scratch = append(append(append(append(w.scratch, w.fields[i].name...), operator...), value...), separator...)
	}
	return w.scratch[:len(w.scratch)-len(separator)]
}
