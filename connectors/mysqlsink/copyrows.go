package mysqlsink

import (
	"bytes"
	"context"
	"fmt"
	"math"

	"github.com/millrace/millrace/connectors/internal/sqlcopy"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
)

func (c *copyConn) Load(ctx context.Context, rows sqlcopy.Rows) (bool, error) {
	return true, c.Upsert(ctx, rows)
}

func (c *copyConn) Upsert(ctx context.Context, rows sqlcopy.Rows) error {
	all, key := sqlcopy.Idents(c, rows.Columns)
	f := form{head: fmt.Sprintf("INSERT INTO %s (%s) VALUES ", rows.Table.SQL(c), list(all)), separator: ",", maxItems: math.MaxInt}
	if key != nil {
		f.tail = " ON DUPLICATE KEY UPDATE " + list(sqlcopy.Each("%s = VALUES(%[1]s)", all))
	}
	return c.write(ctx, f, rows.Lines, make([]string, len(all)), ",")
}

func (c *copyConn) Delete(ctx context.Context, rows sqlcopy.Rows) error {
	all, key := sqlcopy.Idents(c, rows.Columns)
	f := form{head: "DELETE FROM " + rows.Table.SQL(c) + " WHERE ", separator: " OR ", maxItems: keysPerDelete}
	if key == nil {
		f.tail, f.maxItems = " LIMIT 1", 1
	}
	return c.write(ctx, f, rows.Lines, sqlcopy.Each("%s = ", all), " AND ")
}

// write makes an item of each line, in which each cell follows its prefix.
func (c *copyConn) write(ctx context.Context, f form, lines [][]byte, prefixes []string, separator string) error {
	s := &c.home.statement
	s.begin(f)
	for _, line := range lines {
		c.item = c.item[:0]
		for _, prefix := range prefixes {
			var cell []byte
			cell, line, _ = bytes.Cut(line, []byte{'\t'})
			c.item = append(append(append(c.item, separator...), prefix...), cell...)
		}
		if size := len(f.head) + len(c.item) + len(f.tail) + packetSlack; size > c.home.maxPacket {
			return sqlsink.Fault("raise it", "a row takes %d bytes in a statement, which is more than the server's max_allowed_packet", size)
		}
		if err := s.add(ctx, c.item[len(separator):]); err != nil {
			return err
		}
	}
	return s.flush(ctx)
}
