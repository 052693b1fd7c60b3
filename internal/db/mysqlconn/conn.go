// Package mysqlconn holds what the MySQL source and sink share: their options, connections, names, errors, and the
// catalog's description of a table. It serves MariaDB too.
//
// go-sql-driver/mysql connects, authenticates and executes statements. Rows and the binlog are read from its socket.
package mysqlconn

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace/millrace/connectors"
)

const (
	connectTimeout = 10 * time.Second
	closeTimeout   = time.Second
)

// settings overrides the server's defaults that would change what a statement means or returns.
const settings = `SET NAMES utf8mb4, time_zone = '+00:00', autocommit = 1, completion_type = 0,
	sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION,NO_AUTO_VALUE_ON_ZERO,NO_BACKSLASH_ESCAPES', lc_messages = 'en_US',
	sql_select_limit = 18446744073709551615, sql_big_selects = 1, sql_safe_updates = 0, sql_auto_is_null = 0, sql_quote_show_create = 1`

// Conn is a connection for one goroutine at a time. It has no default database. Its errors are connectors.ErrTransient,
// a *connectors.SetupError or a cancellation. A context that ends during a call ends the connection.
type Conn struct {
	MariaDB    bool
	Version    int    // 80402 for 8.4.2
	Account    string // quoted, for GRANT
	FoldsNames bool   // the names of databases and tables ignore case

	driver  driver.Conn
	packets Packets
}

// Connect opens a connection. dir is the base of relative paths.
func (t Target) Connect(ctx context.Context, dir string) (*Conn, error) {
	config, err := t.config(dir)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	c := &Conn{}
	connector, err := mysql.NewConnector(config)
	if err == nil {
		c.driver, err = connector.Connect(ctx)
	}
	if err := t.outcome(dir, err); err != nil {
		return nil, err
	}
	if c.packets.socket, err = socketOf(c.driver); err != nil {
		return nil, errors.Join(err, c.driver.Close())
	}
	if err := c.prepare(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *Conn) prepare(ctx context.Context) error {
	if err := c.Run(ctx, settings); err != nil {
		return err
	}
	row, err := c.Row(ctx, "SELECT VERSION(), CURRENT_USER(), @@lower_case_table_names")
	if err != nil {
		return err
	}
	if len(row) != 3 {
		return errProtocol
	}
	at := strings.LastIndexByte(row[1], '@')
	c.Account, c.FoldsNames = Ident(row[1][:max(at, 0)])+"@"+Ident(row[1][at+1:]), row[2] != "0"
	return c.setVersion(row[0])
}

func (c *Conn) setVersion(text string) error {
	var major, minor, patch int
	_, _ = fmt.Sscanf(text, "%d.%d.%d", &major, &minor, &patch) // what is missing counts as 0
	c.MariaDB, c.Version = strings.Contains(text, "MariaDB"), major*10000+minor*100+patch
	if c.Version < 80017 || c.MariaDB && c.Version < 100500 {
		return &connectors.SetupError{Problem: "the server has the version " + text, Fix: "upgrade it to at least MySQL 8.0.17 or MariaDB 10.5"}
	}
	return nil
}

// Exec runs one statement, and returns the number of rows that it has changed.
func (c *Conn) Exec(ctx context.Context, sql string) (affected int64, err error) {
	result, err := c.driver.(driver.ExecerContext).ExecContext(ctx, sql, nil)
	if err != nil {
		return 0, classify(err)
	}
	return result.RowsAffected()
}

// Run runs one statement.
func (c *Conn) Run(ctx context.Context, sql string) error {
	_, err := c.Exec(ctx, sql)
	return err
}

// Query returns the rows of a statement as text, with "" for null.
func (c *Conn) Query(ctx context.Context, sql string) (rows [][]string, err error) {
	err = c.Scan(ctx, sql, func(cells [][]byte) error {
		row := make([]string, len(cells))
		for i, cell := range cells {
			row[i] = string(cell)
		}
		rows = append(rows, row)
		return nil
	})
	return rows, err
}

// Row is Query for a statement that returns one row.
func (c *Conn) Row(ctx context.Context, sql string) ([]string, error) {
	rows, err := c.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	if len(rows) != 1 {
		return nil, errProtocol
	}
	return rows[0], nil
}

// Scan calls each for the rows of a statement as they arrive. A row is valid during the call, and has nil for null.
// An error of each is returned as it is, and ends the connection.
func (c *Conn) Scan(ctx context.Context, sql string, each func(row [][]byte) error) error {
	const comQuery = 3
	p, err := c.Command(ctx, append([]byte{comQuery}, sql...))
	if err == nil {
		err = p.readResult(each)
	}
	c.packets.unwatch()
	if err != nil && !c.packets.refused {
		c.Close()
	}
	return err
}

// Command sends a command of the protocol, and returns its answer. ctx applies until the connection is closed.
func (c *Conn) Command(ctx context.Context, command []byte) (*Packets, error) {
	return &c.packets, c.packets.send(ctx, command)
}

// Close ends the connection, which may be nil or closed.
func (c *Conn) Close() {
	if c != nil {
		c.packets.unwatch()
		_ = c.packets.socket.SetWriteDeadline(time.Now().Add(closeTimeout))
		_ = c.driver.Close() // the socket is closed in any case
	}
}
