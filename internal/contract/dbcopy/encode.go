package dbcopy

import (
	"encoding/binary"
	"encoding/json"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// Each row of the stream is a piece of an event:
//
//	version (1)   formatVersion
//	before        uvarint: how many pieces of the event precede this one
//	after         uvarint: how many follow
//	table         uvarint length, then the Table as JSON
//	the rest      a part of the body
//
// The body is:
//
//	event         uvarint length, then the Event as JSON
//	rows          uvarint; with 0, nothing follows
//	deletes       uvarint count, then each row as uvarint
//	unchanged     uvarint count, then each row and column as uvarint
//	columns       each as columnar.Buffer.Encode writes it
//
// The log's batch has the checksum.
const (
	formatVersion = 1

	// pieceBytes leaves room for the widest table's definition in a record of 1 MiB.
	pieceBytes = 512 << 10
	// eventBytes is where a Change is divided by rows, so that only large rows take several pieces.
	eventBytes = pieceBytes / 2
)

// Schema is that of the stream.
var Schema, _ = columnar.NewSchema(columnar.Column{Name: "event", Type: columnar.Type{Kind: columnar.Bytes}})

// Encoder turns events into rows of Schema. The zero value is ready.
type Encoder struct {
	pieces *columnar.Buffer
	column *columnar.Buffer
	tables map[string]encodedTable // by ID

	rows, all   []int32
	unchanged   columnar.Cells
	body, piece []byte
}

type encodedTable struct {
	*Table
	json []byte
}

// Reset forgets the events so far.
func (e *Encoder) Reset() {
	if e.pieces == nil || e.pieces.Memory() > 32*pieceBytes { // after a huge row
		bytes := Schema.Columns[0].Type
		*e = Encoder{pieces: columnar.NewBuffer(bytes, 0), column: columnar.NewBuffer(bytes, 0), tables: map[string]encodedTable{}}
	}
	e.pieces.Reset(e.pieces.Type)
}

// Add appends an event, and keeps only its Table. A Change may become several.
func (e *Encoder) Add(event Event) {
	if e.pieces == nil {
		e.Reset()
	}
	e.rows = e.rows[:0]
	if event.Rows != nil {
		for row := range event.Rows.Selected() {
			e.rows = append(e.rows, row)
		}
	}
	rows := e.rows
	if event.Kind == Change && len(rows) > 1 {
		for n := rowsPerEvent(event.Rows); len(rows) > n; rows = rows[n:] {
			e.add(event, rows[:n])
		}
	}
	e.add(event, rows)
	if event.Kind == Drop {
		delete(e.tables, event.Table.ID)
	}
}

// Batch returns the events since Reset. It is valid until the next call of any method.
func (e *Encoder) Batch() *columnar.Batch {
	if e.pieces == nil {
		e.Reset()
	}
	return &columnar.Batch{Schema: Schema, Cols: []arrow.Array{e.pieces.Array()}, Rows: e.pieces.Len()}
}

// rowsPerEvent estimates from a sample how many rows have eventBytes.
func rowsPerEvent(b *columnar.Batch) int {
	rows, bytes := 0, 1
	for row := 0; row < b.Rows; row += 1 + b.Rows/32 {
		rows++
		for _, column := range b.Cols {
			bytes += columnar.ValueBytes(column, row)
		}
	}
	return max(1, rows*eventBytes/bytes)
}

func (e *Encoder) add(event Event, rows []int32) {
	table := e.tables[event.Table.ID]
	if table.Table != event.Table {
		table = encodedTable{event.Table, mustJSON(event.Table)}
		e.tables[table.ID] = table
	}
	e.body = appendNumber(appendSized(e.body[:0], mustJSON(event)), len(rows))
	if len(rows) > 0 {
		e.body = e.appendRows(e.body, event.Rows, rows)
	}
	last := (len(e.body) - 1) / pieceBytes
	for i := range last + 1 {
		e.piece = appendNumber(appendNumber(append(e.piece[:0], formatVersion), i), last-i)
		e.piece = append(appendSized(e.piece, table.json), e.body[i*pieceBytes:min((i+1)*pieceBytes, len(e.body))]...)
		e.pieces.AppendBytes(e.piece)
	}
}

func (e *Encoder) appendRows(dst []byte, b *columnar.Batch, rows []int32) []byte {
	var deletes []byte
	count := 0
	e.all = e.all[:0]
	for i, row := range rows {
		e.all = append(e.all, int32(i))
		if b.Back != nil && b.Back[row] {
			deletes = appendNumber(deletes, i)
			count++
		}
	}
	dst = append(appendNumber(dst, count), deletes...)
	e.unchanged = b.Unchanged.Gather(e.unchanged, rows)
	dst = appendNumber(dst, len(e.unchanged))
	for _, cell := range e.unchanged {
		dst = appendNumber(appendNumber(dst, int(cell.Row)), int(cell.Column))
	}
	for i, column := range b.Cols {
		e.column.Reset(b.Schema.Columns[i].Type)
		e.column.Gather(column, rows)
		dst = e.column.Encode(dst, e.all)
	}
	return dst
}

func appendNumber(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)) }

func appendSized(dst, data []byte) []byte { return append(appendNumber(dst, len(data)), data...) }

func mustJSON(v any) []byte {
	data, _ := json.Marshal(v) // it holds only strings and numbers
	return data
}
