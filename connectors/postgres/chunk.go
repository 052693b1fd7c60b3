package postgres

import (
	"encoding/json"
	"slices"
)

// A stretch is sent at the end of a transaction once a chunk has either size, and within one at twice that.
const (
	chunkRows  = 2048
	chunkBytes = 1 << 20
)

// op is what happened to a row.
type op uint8

const (
	opSnapshot op = iota
	opInsert
	opUpdate
	opDelete
	opTruncate // only with `changes: all`, as an error row
)

var opNames = [...]string{"snapshot", "insert", "update", "delete", "truncate"}

// presence tells whether there is a value. The first three are pgoutput's bytes.
type presence byte

const (
	present   presence = 't'
	null      presence = 'n'
	unchanged presence = 'u' // a large value that an update left as it was
	unsent    presence = 'k' // of a deleted row, outside the replica identity
	tooNew    presence = '+' // the change is older than the column
)

// value is a column's value as PostgreSQL prints it.
type value struct {
	presence presence
	text     []byte
}

// chunk holds rows as text, on their way from a session to Read.
type chunk struct {
	next    []byte  // the member's position after the rows
	columns []field // the schema's, then the remaining ones of the primary key
	rows    []row
	cells   []cell
	data    []byte

	truncated   bool // the table is emptied before the rows
	truncatedAt int64
}

// stretch is a part of a changefeed, with a chunk for each member.
type stretch struct {
	progress
	chunks []chunk
}

// progress is a reader's state after a stretch.
type progress struct {
	partial, atEnd, loaded bool
	keepsUp                bool // a member without rows is at its end, however busy the others are
	clock                  int64
}

type row struct {
	op        op
	was       op // what op becomes in chunk.complete
	offset    int64
	time      int64 // of the commit or snapshot
	timestamp int64 // for the engine; see session.tick
	commit    lsn
	cell      int // the index of its first
}

type cell struct {
	presence presence
	from, to int // in data
}

func (c cell) isTooNew() bool { return c.presence == tooNew }

func (c *chunk) reset(columns []field) {
	if cap(c.data) > 8*chunkBytes { // after a huge row
		c.data = nil
	}
	*c = chunk{columns: columns, rows: c.rows[:0], cells: c.cells[:0], data: c.data[:0]}
}

// begin starts a row. A call of add for each column follows.
func (c *chunk) begin(r row) {
	r.cell = len(c.cells)
	c.rows = append(c.rows, r)
}

func (c *chunk) add(v value) {
	c.cells = append(c.cells, cell{v.presence, len(c.data), len(c.data) + len(v.text)})
	c.data = append(c.data, v.text...)
}

func (c *chunk) value(row, column int) value {
	cell := &c.cells[c.rows[row].cell+column]
	return value{cell.presence, c.data[cell.from:cell.to]}
}

func (c *chunk) cellsOf(row int) []cell { return c.cells[c.rows[row].cell:][:len(c.columns)] }

// complete fills the columns of a row that are newer than its change. A nil text is null.
func (c *chunk) complete(row int, texts [][]byte) {
	c.rows[row].op = c.rows[row].was
	cells := c.cellsOf(row)
	for i, text := range texts {
		switch {
		case !cells[i].isTooNew():
		case text == nil:
			cells[i].presence = null
		default:
			cells[i] = cell{present, len(c.data), len(c.data) + len(text)}
			c.data = append(c.data, text...)
		}
	}
}

// texts returns a copy of some of a row's values.
func (c *chunk) texts(row int, columns []int) []string {
	texts := make([]string, len(columns))
	for i, column := range columns {
		texts[i] = string(c.value(row, column).text)
	}
	return texts
}

func (c *chunk) empty() bool { return len(c.rows) == 0 && !c.truncated }

// exceeds reports whether the chunk has n times the usual size.
func (c *chunk) exceeds(n int) bool { return len(c.rows) >= n*chunkRows || len(c.data) >= n*chunkBytes }

// drop removes the rows that have one of the offsets, which ascend.
func (c *chunk) drop(offsets []int64) {
	c.rows = slices.DeleteFunc(c.rows, func(r row) bool {
		_, found := slices.BinarySearch(offsets, r.offset)
		return found
	})
}

// appendJSON appends a row for an error row: an object with the values that the server has sent, as strings.
func (c *chunk) appendJSON(dst []byte, row int) []byte {
	quote := func(text string) []byte {
		quoted, _ := json.Marshal(text) // a string always has a form
		return quoted
	}
	dst = append(dst, '{')
	start := len(dst)
	for i, column := range c.columns {
		v := c.value(row, i)
		if v.presence != present && v.presence != null {
			continue
		}
		if len(dst) > start {
			dst = append(dst, ',')
		}
		dst = append(append(dst, quote(column.Name)...), ':')
		if v.presence == null {
			dst = append(dst, "null"...)
		} else {
			dst = append(dst, quote(string(v.text))...)
		}
	}
	return append(dst, '}')
}
