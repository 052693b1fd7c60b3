package binlog

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

const errRow = unreadableError("a malformed row")

// Op is what happened to rows.
type Op uint8

// The operations.
const (
	Insert Op = iota
	Update
	Delete
)

// Rows is an event's changes of one table, which are decoded only by Next. A copy reads on from the same row, by itself.
type Rows struct {
	Op    Op
	Table *Table
	// Unchecked means that the client's foreign_key_checks was off, so nothing has cascaded.
	Unchecked bool

	width             int    // the number of columns
	inBefore, inAfter bitmap // those that the images have
	data              []byte
	deflated          bool
	partial           bool // an after image can have edits instead of JSON values
}

// Layout picks columns from the rows of one Table, and owns the memory of their texts.
type Layout struct {
	// Indexes of the wanted columns:
	Missing []int // the rows do not have them
	Retyped []int // the logged type continues neither to nor from the wanted one; values are printed by the former

	Widened bool // a logged type is wider than the wanted one

	columns       []column
	jsonColumns   int
	before, after [][]byte
	text          []byte
	inflater      inflater
}

// Layout finds columns by name. Its error is ErrUnreadable.
func (t *Table) Layout(want []mysqlconn.Column) (*Layout, error) {
	columns, err := t.columns()
	if err != nil {
		return nil, err
	}
	l := &Layout{columns: columns, before: make([][]byte, len(want)), after: make([][]byte, len(want))}
	for i, c := range columns {
		columns[i].nthJSON = l.jsonColumns
		if c.typ == typeJSON {
			l.jsonColumns++
		}
	}
	for i, w := range want {
		at := slices.IndexFunc(columns, func(c column) bool { return strings.EqualFold(c.name, w.Name) })
		if at < 0 {
			l.Missing = append(l.Missing, i)
			continue
		}
		c := &columns[at]
		if c.targets == nil && !c.prepare(w.Kind, t.dialect.MariaDB) {
			return nil, unreadable("the column %s compressed, or in a character set that is not supported", c.name)
		}
		c.targets = append(c.targets, i)
		switch {
		case c.Continues(w.Type):
		case w.Continues(c.Type):
			l.Widened = true
		default:
			l.Retyped = append(l.Retyped, i)
		}
	}
	return l, nil
}

// Next returns the canonical texts of a row's wanted columns, with nil for null and for a missing column. They are
// valid until the next row or event. An Insert has no before, and a Delete no after. The error is ErrUnreadable.
func (r *Rows) Next(l *Layout) (before, after [][]byte, ok bool, err error) {
	if r.deflated {
		r.data, r.deflated = l.inflater.inflate(r.data), false
		if r.data == nil {
			return nil, nil, false, errRow
		}
	}
	c := cursor{rest: r.data}
	l.text = reuse(l.text)
	if !c.more() {
		return nil, nil, false, nil
	}
	if r.Op != Insert {
		before, err = l.before, l.readImage(&c, l.before, r.inBefore, nil)
	}
	if r.Op != Delete && err == nil {
		var edited bitmap
		if r.partial && c.packed() != 0 {
			edited = c.bitmap(l.jsonColumns)
		}
		after, err = l.after, l.readImage(&c, l.after, r.inAfter, edited)
	}
	if c.bad || r.width != len(l.columns) || err == nil && len(c.rest) == len(r.data) {
		err = errRow
	}
	if err != nil {
		return nil, nil, false, err
	}
	r.data = c.rest
	return before, after, true, nil
}

// readImage reads which of the present columns are null, and the others' values. edited has a bit for each JSON column.
func (l *Layout) readImage(c *cursor, texts [][]byte, present, edited bitmap) error {
	nulls, nth := c.bitmap(present.count(len(l.columns))), 0
	for i := range l.columns {
		column := &l.columns[i]
		if !present.has(i) {
			if column.targets != nil {
				return unreadable("a row without the column %s, because its client's binlog_row_image was not FULL", column.name)
			}
			continue
		}
		var value []byte
		if nth++; !nulls.has(nth - 1) {
			value = c.take(column.width)
			if column.prefixed {
				value = c.take(int(littleEndian(value)))
			}
		}
		start := len(l.text)
		switch {
		case value == nil, column.print == nil:
		case column.typ != typeJSON || !edited.has(column.nthJSON):
			if l.text = column.print(l.text, value); l.text == nil {
				return unreadable("a malformed value of the column %s", column.name)
			}
			value = slices.Clip(l.text[start:])
		case len(value) == 0: // no edits
			value = l.before[column.targets[0]]
		default:
			return unreadable("only a part of the column %s, because its client's binlog_row_value_options was PARTIAL_JSON", column.name)
		}
		for _, target := range column.targets {
			texts[target] = value
		}
	}
	return nil
}
