package binlog

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

const (
	maxLockers = 32                     // connections
	maxHold    = 400 * time.Millisecond // from the first lock until all are released
	maxSearch  = 5 * time.Second
)

var (
	errNeverQuiet = connectors.Transient(errors.New("the snapshot waits for a moment in which no transaction commits to its tables"))
	errPrepared   = connectors.Transient(errors.New("an XA transaction on the snapshot's tables was prepared while that began"))
)

// search begins a snapshot of several tables on MySQL, at a known set.
//
// One LOCK TABLES for all would hold some while it waits for others. That deadlocks with a transaction that writes
// them in another order, and the server then rolls back the application's. So the binlog gives the proof instead:
//
//  1. A snapshot sees all that was executed before it, and at most what is executed or committing after it.
//  2. If nothing in between has written the tables, the first set is exact. Otherwise the search tries again.
//  3. Locks only make that likely. Each table that has spoiled a try gets one, on a connection of its own.
type search struct {
	connect func(context.Context) (*mysqlconn.Conn, error)
	tables  map[mysqlconn.Name]mysqlconn.Name // by lowerName

	events  *Stream
	current GTID
	passed  Set
	writes  Set // those of the passed transactions that may have written the tables

	locked  map[mysqlconn.Name]bool
	lockers sync.WaitGroup
}

// newSearch takes a set of which no transaction on the tables is still prepared.
func newSearch(connect func(context.Context) (*mysqlconn.Conn, error), from Set, tables []mysqlconn.Name) *search {
	s := &search{connect: connect, passed: from, tables: map[mysqlconn.Name]mysqlconn.Name{}, locked: map[mysqlconn.Name]bool{}}
	for _, table := range tables {
		s.tables[lowerName(table)] = table
	}
	return s
}

// run begins the snapshot on conn, and uses up spare.
func (s *search) run(ctx context.Context, conn, spare *mysqlconn.Conn) (at Set, now int64, err error) {
	if s.events, err = Dump(ctx, spare, s.passed); err != nil {
		return at, 0, retryGap(err)
	}
	defer s.lockers.Wait()
	holding, release := context.WithTimeout(ctx, maxSearch)
	defer release()
	held := sync.OnceFunc(func() { time.AfterFunc(maxHold, release) })
	for holding.Err() == nil {
		at, upTo, err := beginBetween(ctx, conn)
		if err != nil {
			return at, 0, err
		}
		written, err := s.read(at, upTo)
		if err != nil {
			return at, 0, retryGap(err)
		}
		if s.passed.Covers(upTo) && at.Covers(s.writes) {
			release()
			now, err = readNow(ctx, conn)
			return at, now, err
		}
		for table := range written {
			if !s.locked[table] && len(s.locked) < maxLockers {
				s.locked[table] = true
				s.lockers.Go(func() { s.hold(holding, table, held) })
			}
		}
	}
	return at, 0, errNeverQuiet
}

// retryGap leaves a gap to the next attempt, which begins after it.
func retryGap(err error) error {
	if errors.Is(err, ErrGap) {
		return connectors.Transient(err)
	}
	return err
}

// beginBetween begins a snapshot that sees all of at, and nothing beyond upTo.
func beginBetween(ctx context.Context, conn *mysqlconn.Conn) (at, upTo Set, err error) {
	if at, err = readSet(ctx, conn, "gtid_executed"); err != nil {
		return at, upTo, err
	}
	if err := conn.Run(ctx, beginSnapshot); err != nil {
		return at, upTo, err
	}
	committing, err := readSet(ctx, conn, "gtid_owned") // first, so that none passes unseen from one set to the other
	executed, failed := readSet(ctx, conn, "gtid_executed")
	return at, executed.Union(committing), cmp.Or(err, failed)
}

func readSet(ctx context.Context, conn *mysqlconn.Conn, variable string) (set Set, err error) {
	row, err := conn.Row(ctx, "SELECT @@global."+variable)
	if err == nil {
		err = parseSpans(owner.ReplaceAllString(row[0], ""), set.add)
	}
	return set, err
}

// read passes the transactions of upTo, unless the binlog ends first. It returns the tables that were written after at.
func (s *search) read(at, upTo Set) (map[mysqlconn.Name]bool, error) {
	written := map[mysqlconn.Name]bool{}
	note := func(table mysqlconn.Name) {
		s.writes.Add(s.current)
		if !at.Contains(s.current) {
			written[table] = true
		}
	}
	for !s.passed.Covers(upTo) {
		switch e, err := s.events.Next(heartbeat); {
		case errors.Is(err, ErrUnreadable):
			return nil, connectors.Transient(err)
		case err != nil, e == nil:
			return written, err
		case e.Kind == Begin:
			s.current = e.GTID
		case e.Kind == Commit:
			s.passed.Add(s.current)
		case e.Kind == Prepare && s.writes.Contains(s.current):
			return nil, errPrepared
		case e.Kind == Change:
			if table, ok := s.tables[lowerName(e.Rows.Table.Name)]; ok {
				note(table)
			}
		case e.Kind == Query:
			for _, table := range s.tables {
				if e.Statement.Effect(table, true).Kind != None {
					note(table)
				}
			}
		}
	}
	return written, nil
}

// hold stops a table's writers until ctx ends, if it can.
func (s *search) hold(ctx context.Context, table mysqlconn.Name, held func()) {
	conn, err := s.connect(context.WithoutCancel(ctx)) // the server blocks a host after many abandoned logins
	if err != nil {
		return
	}
	defer conn.Close()
	if conn.Run(ctx, lockSettings) == nil && lock(ctx, conn, table) == nil {
		held()
		<-ctx.Done()
	}
}

// lowerName suits any server, since to mistake another table for one of the snapshot only costs a try.
func lowerName(n mysqlconn.Name) mysqlconn.Name {
	return mysqlconn.Name{Database: strings.ToLower(n.Database), Table: strings.ToLower(n.Table)}
}
