package pgwire

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/console/internal/queries"
	"github.com/millrace/millrace/internal/sql"
)

// successfulCompletion is the SQLSTATE of a notice.
const successfulCompletion = "00000"

// portal is a statement with its parameters, and once it has run, the rows that are left to send. It ends with its transaction.
type portal struct {
	statement *statement
	query     queries.Statement // has the parameters and formats
	bytes     int               // in the session's account

	columns []sql.Column  // nil until it has run
	rows    *queries.Rows // nil before that, and after the last one
	reader  *bufio.Reader
	expires time.Time
	expired bool
}

func (s *session) portal(name string) (*portal, error) {
	p := s.portals[name]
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
	if c := p.statement.command; c != nil {
		p.rows, err = s.show(c, p.query.Parameters)
	} else {
		p.rows, err = s.query(ctx, p.statement, p.query)
	}
	if err != nil {
		return err
	}
	if formats := len(p.query.Binary); formats > 1 && formats != len(p.rows.Columns) {
		defer p.closeRows()
		return errorf(protocolViolation, "bind message has %d result formats but query has %d columns", formats, len(p.rows.Columns))
	}
	p.columns, p.reader = p.rows.Columns, bufio.NewReader(p.rows)
	p.expires = time.Now().Add(queries.SendTimeout)
	for _, note := range p.rows.Notes {
		s.notify("NOTICE", successfulCompletion, note)
	}
	return nil
}

func (p *portal) description() *pgproto3.RowDescription { return rowDescription(p.columns, &p.query) }

// execute runs a command, or sends rows: up to limit, unless that is 0.
func (s *session) execute(ctx context.Context, p *portal, limit int64) error {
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
		p.closeRows()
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
			p.closeRows()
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

func (p *portal) closeRows() {
	if p.rows != nil {
		_ = p.rows.Close() // they were only read
		p.rows, p.reader = nil, nil
	}
}

func (s *session) closePortal(name string) {
	if p := s.portals[name]; p != nil {
		p.closeRows()
		s.account.release(p.bytes)
		delete(s.portals, name)
	}
}

func (s *session) closePortals() {
	for name := range s.portals {
		s.closePortal(name)
	}
}

// expirePortals closes the rows that have waited too long, and returns when the next will have, or zero.
func (s *session) expirePortals() (next time.Time) {
	for _, p := range s.portals {
		switch {
		case p.rows == nil:
		case !time.Now().Before(p.expires):
			p.closeRows()
			p.expired = true
		case next.IsZero() || p.expires.Before(next):
			next = p.expires
		}
	}
	return next
}
