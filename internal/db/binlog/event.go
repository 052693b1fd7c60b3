package binlog

import (
	"errors"
	"fmt"
)

// ErrUnreadable means that the binlog has something whose changes cannot be known: an event that is unknown, damaged
// or beyond a limit, an incident, a transaction without a GTID, or a row that lacks a value.
var ErrUnreadable = errors.New("the binlog is unreadable")

type unreadableError string

func (e unreadableError) Error() string { return "the binlog has " + string(e) }
func (unreadableError) Unwrap() error   { return ErrUnreadable }

func unreadable(format string, args ...any) error {
	return unreadableError(fmt.Sprintf(format, args...))
}

// Kind is the kind of an Event.
type Kind uint8

// Every event lies between a Begin and a Commit.
const (
	Begin               Kind = iota + 1
	Commit                   // also after DDL, Rollback and Prepare
	Change                   // has Rows
	Query                    // has a Statement
	Savepoint                // has a Name
	RollbackToSavepoint      // the changes since the last Savepoint of that Name are undone
	Rollback                 // all of them are undone
	Prepare                  // a later transaction commits or undoes them, as XA has two phases
)

// Event is a step of a transaction.
type Event struct {
	Kind      Kind
	GTID      GTID
	Time      int64 // of the commit on the server where the transaction began, in µs; MariaDB logs whole seconds
	Rows      Rows
	Statement Statement
	Name      string // of a savepoint, in lower case
}

// An event of the server begins with: seconds (4), type (1), server ID (4), size (4), the offset of its end (4) and
// flags (2). It may end with a CRC-32.
const (
	headerSize   = 19
	checksumSize = 4
	ignorable    = 0x80 // a flag
)

type header struct{ seconds, typ, server, size, end, flags int }

func readHeader(c *cursor) header {
	return header{c.int(4), c.int(1), c.int(4), c.int(4), c.int(4), c.int(2)}
}

// The types of the server's events. Those for rows are the first of three: insert, update and delete.
const (
	queryEvent         = 2
	rotateEvent        = 4
	formatEvent        = 15
	xidEvent           = 16
	loadQueryEvent     = 18
	tableMapEvent      = 19
	rowsEventV1        = 23
	incidentEvent      = 26
	heartbeatEvent     = 27
	rowsEvent          = 30
	gtidEvent          = 33
	anonymousEvent     = 34
	prepareEvent       = 38
	partialUpdateEvent = 39
	payloadEvent       = 40
	heartbeatEventV2   = 41
	taggedGTIDEvent    = 42

	mariaDBGTIDEvent    = 162
	deflatedQueryEvent  = 165
	deflatedRowsEventV1 = 166
)

// inertEvents change no table.
var inertEvents = []int{
	3, 35, 161, 163, 164, // about a file: its end, earlier GTIDs, checkpoints and encryption
	5, 9, 11, 13, 14, 17, // the inputs of a statement that follows
	28, 29, 160, // comments
	36, 37, // group replication's
}

func isHeartbeat(event []byte) bool {
	return len(event) >= headerSize && (event[4] == heartbeatEvent || event[4] == heartbeatEventV2)
}
