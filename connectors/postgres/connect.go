package postgres

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// liftLimits turns off the time-outs that would end a long snapshot, for the session or (%t) for the transaction.
// To compile the queries of the catalog would take longer than to run them.
const liftLimits = `; SELECT pg_catalog.set_config(name, '0', %t)
FROM pg_catalog.pg_settings WHERE name IN ('statement_timeout', 'lock_timeout', 'transaction_timeout', 'idle_session_timeout', 'idle_in_transaction_session_timeout', 'jit')`

var (
	// sessionSettings fix the text of values, and lift the limits.
	sessionSettings = strings.ReplaceAll(pg.LocalSettings, "SET LOCAL", "SET") + fmt.Sprintf(liftLimits, false)
	// transactionSettings repeat them, since a pooler can give each transaction another session.
	transactionSettings = pg.LocalSettings + fmt.Sprintf(liftLimits, true)
)

// shortLockTimeout precedes each statement for which the application could wait while that itself waits for a lock.
// It is well below the default deadlock_timeout, after which the server might end the application's statement.
const shortLockTimeout = "SET LOCAL lock_timeout = '200ms'"

// queryTimeout bounds the queries that take no time on a healthy server.
const queryTimeout = 30 * time.Second

func (c *config) connect(ctx context.Context, s pg.Session) (*pg.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	conn, err := c.Connect(ctx, s)
	if err == nil {
		err = conn.Run(ctx, sessionSettings)
	}
	if err == nil && conn.ParameterStatus("server_encoding") == "SQL_ASCII" {
		// Such a server converts nothing, but would end the stream at text that is not UTF-8. That is an error row instead.
		err = conn.Run(ctx, "SET client_encoding = SQL_ASCII")
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func (c *config) inTurn(ctx context.Context, visit func() error) error {
	return capture.InTurn(ctx, addressOf(c.Target), visit)
}
