package capture

import (
	"encoding/json"
	"slices"

	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators/columnar"
)

// Chunks are sent at the end of a transaction once one has either size, and within a transaction at twice that.
const (
	ChunkRows  = 2048
	chunkBytes = 1 << 20
)

// Op is what happened to a row.
type Op uint8

// The values of Op.
const (
	Snapshot Op = iota
	Insert
	Update
	Delete
	Truncate // only with AllChanges, as an error row
)

var opNames = [...]string{"snapshot", "insert", "update", "delete", "truncate"}

// Presence tells whether there is a value.
type Presence byte

// The values of Presence.
const (
	Present   Presence = 't'
	Null      Presence = 'n'
	Unchanged Presence = 'u' // a large value that an update left as it was
	Unsent    Presence = 'k' // the server has not logged it
	TooNew    Presence = '+' // the change is older than the column
	skipped   Presence = 's' // see Following.Skipped
)

// Value is a column's value as the database prints it.
type Value struct {
	Presence Presence
	Text     []byte
}

// Column is a column that a session reads. Only Reader.Read calls its methods.
type Column interface {
	// String returns its name.
	String() string
	// Append appends a value that is Present, or nothing if it fails.
	Append(p *Parser, b *columnar.Buffer, text []byte) error
}

// Chunk holds one member's rows as text, on their way from a session to Reader.Read.
type Chunk struct {
	Next []byte // the member's position after the rows
	Rows []Row
	Notes

	Truncated   bool // the table is emptied before the rows
	TruncatedAt int64
	Reread      *reread.Step // as in connectors.Read

	columns []Column // the schema's, then the remaining ones of the key
	cells   []cell
	data    []byte
}

// Notes is what a session adds to the chunk of a table that is one of a source's many.
type Notes struct {
	// Shared is the position that those tables have in common, as text.
	Shared []byte
	// Stale is set if the table may have changes that the log lacks, so that it should be read again.
	Stale bool
	// Events follow the rows of all chunks that are sent together.
	Events []dbcopy.Event
}

// Row is a row of a Chunk.
type Row struct {
	Op        Op
	was       Op // what Op becomes in Chunk.Complete
	Offset    int64
	Time      int64  // of the commit or snapshot
	Timestamp int64  // the commit clock; see connectors.ChangefeedRead
	Commit    uint64 // identifies the transaction, in the session's own way
	cell      int    // the index of its first
}

type cell struct {
	presence Presence
	from, to int // in data
}

func (c *Chunk) reset(columns []Column) {
	if cap(c.data) > 8*chunkBytes { // after a huge row
		c.data = nil
	}
	*c = Chunk{columns: columns, Rows: c.Rows[:0], cells: c.cells[:0], data: c.data[:0]}
}

// Begin starts a row. A value for each column follows, and perhaps one for Place.
func (c *Chunk) Begin(r Row) {
	r.cell = len(c.cells)
	c.Rows = append(c.Rows, r)
}

// Add adds a value to the last row.
func (c *Chunk) Add(v Value) { c.cells = append(c.cells, c.store(v)) }

// AddTexts adds values to the last row. A nil text is null.
func (c *Chunk) AddTexts(texts [][]byte) {
	for _, text := range texts {
		c.Add(valueOf(text))
	}
}

func valueOf(text []byte) Value {
	if text == nil {
		return Value{Presence: Null}
	}
	return Value{Present, text}
}

func (c *Chunk) store(v Value) cell {
	c.data = append(c.data, v.Text...)
	return cell{v.Presence, len(c.data) - len(v.Text), len(c.data)}
}

// Lack says why the last row has no value in a column.
func (c *Chunk) Lack(column int, why Presence) { c.cellsOf(len(c.Rows) - 1)[column].presence = why }

// Value returns a value of a row.
func (c *Chunk) Value(row, column int) Value {
	cell := &c.cells[c.Rows[row].cell+column]
	return Value{cell.presence, c.data[cell.from:cell.to]}
}

// Place returns the text that was added after the columns of a row.
func (c *Chunk) Place(row int) []byte { return c.Value(row, len(c.columns)).Text }

func (c *Chunk) cellsOf(row int) []cell { return c.cells[c.Rows[row].cell:][:len(c.columns)] }

// Incomplete returns the new rows that are older than a column, for the session to look up by their key. As error
// rows they would lose a key that was deleted and inserted again. Each is a delete until Complete is called for it.
// What the table has now may be ahead of the change, but then a later change follows.
func (c *Chunk) Incomplete(key []int) (rows []int) {
	tooNew := func(c cell) bool { return c.presence == TooNew }
	for i, r := range c.Rows {
		lacks := func(column int) bool { return c.Value(i, column).Presence != Present }
		if r.Op != Delete && slices.ContainsFunc(c.cellsOf(i), tooNew) && !slices.ContainsFunc(key, lacks) {
			rows = append(rows, i)
			c.Rows[i].Op = Delete
			c.Rows[i].was = r.Op
		}
	}
	return rows
}

// Complete fills the columns of an Incomplete row that are newer than its change. A nil text is null.
func (c *Chunk) Complete(row int, texts [][]byte) {
	c.Rows[row].Op = c.Rows[row].was
	cells := c.cellsOf(row)
	for i, text := range texts {
		if cells[i].presence == TooNew {
			cells[i] = c.store(valueOf(text))
		}
	}
}

// Texts returns a copy of some of a row's values.
func (c *Chunk) Texts(row int, columns []int) []string {
	texts := make([]string, len(columns))
	for i, column := range columns {
		texts[i] = string(c.Value(row, column).Text)
	}
	return texts
}

// Empty reports whether the chunk changes nothing.
func (c *Chunk) Empty() bool { return len(c.Rows) == 0 && !c.Truncated }

// Overfull reports whether the chunk must be sent, even within a transaction.
func (c *Chunk) Overfull() bool { return c.exceeds(2) }

func (c *Chunk) exceeds(n int) bool { return len(c.Rows) >= n*ChunkRows || len(c.data) >= n*chunkBytes }

// Drop removes the rows that have one of the offsets, which ascend.
func (c *Chunk) Drop(offsets []int64) {
	c.Rows = slices.DeleteFunc(c.Rows, func(r Row) bool {
		_, found := slices.BinarySearch(offsets, r.Offset)
		return found
	})
}

// appendJSON appends a row for an error row: an object with the values that the server has sent, as strings.
func (c *Chunk) appendJSON(dst []byte, row int, d *Dialect) []byte {
	quote := func(text string) []byte {
		quoted, _ := json.Marshal(text) // a string always has a form
		return quoted
	}
	dst = append(dst, '{')
	start := len(dst)
	for i, column := range c.columns {
		v := c.Value(row, i)
		if v.Presence != Present && v.Presence != Null {
			continue
		}
		if len(dst) > start {
			dst = append(dst, ',')
		}
		dst = append(append(dst, quote(column.String())...), ':')
		switch {
		case v.Presence == Null:
			dst = append(dst, "null"...)
		case d.Show != nil:
			dst = append(dst, quote(d.Show(column, v.Text))...)
		default:
			dst = append(dst, quote(string(v.Text))...)
		}
	}
	return append(dst, '}')
}
