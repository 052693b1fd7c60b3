package pgwire

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/internal/console/internal/queries"
	"github.com/millrace/millrace/internal/sql"
)

const (
	// successfulCompletion is the SQLSTATE of a notice.
	successfulCompletion = "00000"
	// readBytes is the buffer of a portal that has rows left.
	readBytes = 4 << 10
)

// portal is a statement with its parameters, and once it has run, the rows that are left to send. It ends with its transaction.
type portal struct {
	statement *statement
	query     queries.Statement // has the parameters and formats
	bytes     int               // in the session's account

	columns   []sql.Column  // nil until it has run
	rows      *queries.Rows // nil before that, and after the last one
	reader    *bufio.Reader
	rowsBytes int // what rows and reader add to the session's account
	expires   time.Time
	expired   bool
}

func (s *session) portal(name string) (*portal, error) {
	p := s.portals.byName[name]
	if p == nil {
		return nil, errorf(invalidCursorName, "portal %q does not exist", name)
	}
	return p, s.admit(p.statement)
}

// open gets the rows of a portal, unless it has done so before.
func (s *session) open(ctx context.Context, p *portal) (err error) {
	if p.columns != nil {
		return nil
	}
	var rows *queries.Rows
	var size int // of rows that the session itself has built; the host has a limit for its own
	if c := p.statement.command; c != nil {
		rows, size, err = s.show(c, p.query.Parameters)
	} else {
		rows, err = s.query(ctx, p.statement, p.query)
	}
	if err != nil {
		return err
	}
	if err := s.keepRows(p, rows, size); err != nil {
		_ = rows.Close()
		return err
	}
	for _, note := range rows.Notes {
		s.notify("NOTICE", successfulCompletion, note)
	}
	return nil
}

// keepRows gives a portal its rows, if they fit its formats and the session's account.
func (s *session) keepRows(p *portal, rows *queries.Rows, size int) error {
	if formats := len(p.query.Binary); formats > 1 && formats != len(rows.Columns) {
		return errorf(protocolViolation, "bind message has %d result formats but query has %d columns", formats, len(rows.Columns))
	}
	size += objectBytes + readBytes
	for _, note := range rows.Notes {
		size += entryBytes + len(note)
	}
	if err := s.account.reserve(size + columnsBytes(rows.Columns)); err != nil {
		return err
	}
	p.columns = rows.Columns
	p.bytes += columnsBytes(rows.Columns)
	p.rows, p.reader = rows, bufio.NewReaderSize(rows, readBytes)
	p.rowsBytes = size
	p.expires = time.Now().Add(queries.SendTimeout)
	return nil
}

func (p *portal) description() *pgproto3.RowDescription { return rowDescription(p.columns, &p.query) }

// execute runs a command, or sends rows: up to limit, unless that is 0.
func (s *session) execute(ctx context.Context, p *portal, limit int64) error {
	if p.statement.copies {
		return s.copyOut(ctx, p)
	}
	if !p.statement.returnsRows() {
		return s.runCommand(p.statement.command)
	}
	if err := s.open(ctx, p); err != nil {
		return err
	}
	if p.expired {
		return errorf(queryCanceled, "the rest of the answer is gone, because it was not fetched within %v; fetch more rows at once", queries.SendTimeout)
	}
	sent, err := s.sendRows(ctx, p, limit)
	switch {
	case err != nil:
		s.closeRows(p)
		return err
	case p.rows != nil:
		s.send(&pgproto3.PortalSuspended{})
	case p.statement.command != nil:
		s.send(&pgproto3.CommandComplete{CommandTag: []byte(p.statement.command.tag)})
	default:
		s.send(&pgproto3.CommandComplete{CommandTag: fmt.Append(nil, "SELECT ", sent)})
	}
	return nil
}

// sendRows copies DataRow messages, and closes the rows after the last.
func (s *session) sendRows(ctx context.Context, p *portal, limit int64) (sent int64, _ error) {
	if p.rows == nil {
		return 0, nil
	}
	_ = s.SetWriteDeadline(p.expires)
	for ; limit == 0 || sent < limit; sent++ {
		if ctx.Err() != nil {
			return sent, context.Cause(ctx)
		}
		header, err := p.reader.Peek(5)
		if err == io.EOF && len(header) == 0 {
			s.closeRows(p)
			break
		}
		if err == nil {
			err = copyBytes(s.out, p.reader, 1+int(binary.BigEndian.Uint32(header[1:])))
		}
		if err != nil {
			return sent, err
		}
	}
	return sent, nil
}

// copyBytes is io.CopyN, which would allocate for each row.
func copyBytes(to io.Writer, from *bufio.Reader, count int) error {
	for count > 0 {
		piece, err := from.Peek(min(count, from.Size()))
		if err != nil {
			return err
		}
		if _, err := to.Write(piece); err != nil {
			return err
		}
		_, _ = from.Discard(len(piece)) // it has them
		count -= len(piece)
	}
	return nil
}

func (s *session) closeRows(p *portal) {
	if p.rows != nil {
		_ = p.rows.Close() // they were only read
		p.rows, p.reader = nil, nil
		s.account.release(p.rowsBytes)
	}
}

// releasePortal gives back all that a portal keeps, except its statement.
func (s *session) releasePortal(p *portal) {
	s.closeRows(p)
	s.account.release(p.bytes)
}

func (s *session) closePortal(name string) {
	if p := s.portals.byName[name]; p != nil {
		s.releasePortal(p)
		s.releaseStatement(p.statement)
		s.portals.remove(name)
	}
}

func (s *session) closePortals() {
	for name := range s.portals.byName {
		s.closePortal(name)
	}
}

// expirePortals closes the rows that have waited too long, and returns when the next will have, or zero.
func (s *session) expirePortals() (next time.Time) {
	for _, p := range s.portals.byName {
		switch {
		case p.rows == nil:
		case !time.Now().Before(p.expires):
			s.closeRows(p)
			p.expired = true
		case next.IsZero() || p.expires.Before(next):
			next = p.expires
		}
	}
	return next
}
