package mysql

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// keysPerQuery keeps a statement with the longest keys below any usual max_allowed_packet.
const keysPerQuery = 128

// selectList returns what follows SELECT in a query for the member's columns.
func (m *member) selectList() string {
	expressions := make([]string, len(m.columns))
	for i, c := range m.columns {
		expressions[i] = "NULL"
		if c.Name != "" {
			expressions[i] = c.Select()
		}
	}
	return strings.Join(expressions, ", ") + " FROM " + m.Table.SQL()
}

func (m *member) keyColumns() (names []string) {
	for _, i := range m.key {
		names = append(names, mysqlconn.Ident(m.columns[i].Name))
	}
	return names
}

func (m *member) keyLiterals(key capture.Key) (literals []string) {
	for i, text := range key {
		literals = append(literals, m.columns[m.key[i]].Literal(text))
	}
	return literals
}

func tuple(expressions []string) string { return "(" + strings.Join(expressions, ", ") + ")" }

// keyAbove returns the condition that a row follows a key. A comparison of tuples would not use the index.
func (m *member) keyAbove(key capture.Key) string {
	condition, names := "FALSE", m.keyColumns()
	for i, literal := range slices.Backward(m.keyLiterals(key)) {
		condition = fmt.Sprintf("(%s > %s OR %[1]s = %[2]s AND %s)", names[i], literal, condition)
	}
	return condition
}

// unsureRow is a change in the chunk that the snapshot already has if its key is above last; see capture.Ranges.
type unsureRow struct {
	row  int
	last capture.Key
}

// dropKnownChanges removes those of the unsure rows that the snapshot has.
func (m *member) dropKnownChanges(ctx context.Context, conn *mysqlconn.Conn) error {
	var known []int64
	c := m.chunk()
	for some := range slices.Chunk(m.unsure, keysPerQuery) {
		var comparisons []string
		for _, u := range some {
			comparisons = append(comparisons, tuple(m.keyLiterals(c.Texts(u.row, m.key)))+" > "+tuple(m.keyLiterals(u.last))+" AS above")
		}
		above, err := conn.Row(ctx, "SELECT "+strings.Join(comparisons, ", "))
		if err != nil {
			return err
		}
		for i, u := range some {
			if above[i] == "1" {
				known = append(known, c.Rows[u.row].Offset)
			}
		}
	}
	c.Drop(known)
	m.unsure = m.unsure[:0]
	return nil
}

// completeOldChanges reads from the table what the chunk's changes lack because they are older than a column.
func (m *member) completeOldChanges(ctx context.Context, conn *mysqlconn.Conn) error {
	c, lookup := m.chunk(), m.selectList()+" WHERE "+tuple(m.keyColumns())
	for some := range slices.Chunk(c.Incomplete(m.key), keysPerQuery) {
		var lookups []string
		for _, row := range some {
			lookups = append(lookups, fmt.Sprintf("SELECT %d, %s = %s", row, lookup, tuple(m.keyLiterals(c.Texts(row, m.key)))))
		}
		err := conn.Scan(ctx, strings.Join(lookups, " UNION ALL "), func(texts [][]byte) error {
			row, err := strconv.Atoi(string(texts[0]))
			if err == nil {
				c.Complete(row, texts[1:])
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	m.lacking = false
	return nil
}
