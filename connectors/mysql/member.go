package mysql

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// member is one source in a session.
type member struct {
	*source
	session *session
	index   int
	leader  *member   // of a table of a copy
	tables  []*member // of a leader

	// These do not change once the watcher runs.
	facts     facts
	origin    origin
	columns   []mysqlconn.Column // the schema's, then the remaining ones of the key; a skipped one has no name
	key       []int              // the indexes of the columns that identify a row, in their index's order
	wantsGTID bool

	pos      position
	stale    bool  // for the next capture.Notes
	outdated error // why the open snapshot no longer suits its table
	changes
}

func (m *member) isTable() bool           { return m.Mode == capture.AsTable }
func (m *member) pending() bool           { return !m.pos.started() || m.pos.Snapshot }
func (m *member) withinTransaction() bool { return len(m.pos.Begun) > 0 }
func (m *member) chunk() *capture.Chunk   { return m.session.reader.Chunk(m.index) }
func (m *member) blame(err error) error   { return capture.Blame(m.index, err) }

// selectColumns sets the columns and the key, and returns the columns' parsers.
func (m *member) selectColumns() (parsers []capture.Column) {
	add := func(name string) {
		column := *m.facts.table.Column(name)
		m.columns = append(m.columns, column)
		parser := &columnParser{column: column, key: slices.Contains(m.Key, name), nullZeroDates: m.nullZeroDates}
		if m.copied != nil {
			parser.onZeroDate = func() { m.database.countZeroDate(m.Table, name) }
		}
		parsers = append(parsers, parser)
	}
	for i, name := range m.ColumnNames() {
		if m.Needs(name) || !m.pos.Skips(name) && m.canRead(i, name) {
			add(name)
			continue
		}
		m.pos.Skip(m.env, name)
		m.columns, parsers = append(m.columns, mysqlconn.Column{}), append(parsers, &columnParser{})
	}
	for _, name := range m.rowKey(m.facts.table) {
		if m.columnIndex(name) < 0 {
			add(name)
		}
		m.key = append(m.key, m.columnIndex(name))
	}
	m.wantsGTID = slices.Contains(m.env.Record(), dialect.Place.Name)
	return parsers
}

func (m *member) columnIndex(name string) int { return indexOf(m.columns, name) }

func (m *member) columnIndexes(names []string) (indexes []int) {
	for _, name := range names {
		indexes = append(indexes, m.columnIndex(name))
	}
	return indexes
}

func indexOf(columns []mysqlconn.Column, name string) int {
	return slices.IndexFunc(columns, func(c mysqlconn.Column) bool { return strings.EqualFold(c.Name, name) })
}

// addRow adds a row to the chunk. That of a snapshot has no gtid.
func (m *member) addRow(op capture.Op, time int64, texts [][]byte, gtid []byte) {
	r := capture.Row{Op: op, Offset: m.pos.Offset, Time: time, Timestamp: m.session.clock, Commit: m.changedIn}
	m.pos.Offset++
	if until := m.session.until; until != nil {
		r.Offset, r.Timestamp = min(r.Offset, until.Offset-1), until.Time
	}
	c := m.chunk()
	c.Begin(r)
	c.AddTexts(texts)
	if m.wantsGTID {
		c.Add(capture.Value{Presence: capture.Present, Text: gtid})
	}
}
