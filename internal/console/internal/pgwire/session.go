package pgwire

import (
	"context"
	"errors"
	"os"
	"reflect"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/internal/console/internal/queries"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// errTerminated means that the client has ended its session.
var errTerminated = errors.New("the client has left")

// session is a client that has logged in.
type session struct {
	*connection
	visitor        Visitor
	user, database string

	id     uint32
	secret []byte
	cancel atomic.Pointer[context.CancelCauseFunc] // of the message that is being handled

	account     account
	settings    settings
	transaction transaction
	statements  named[statement]
	portals     named[portal]
	skipping    bool // a message of the extended protocol has failed, so all are ignored until Sync
}

func newSession(c *connection, visitor Visitor, shared *budget, user, database string) *session {
	s := &session{connection: c, visitor: visitor, user: user, database: database, account: account{shared: shared}}
	s.settings.account = &s.account
	s.statements.byName, s.portals.byName = map[string]*statement{}, map[string]*portal{}
	return s
}

// run handles messages until the session has to end, and returns why.
func (s *session) run(closed context.Context) error {
	err := s.ready()
	for err == nil {
		_ = s.SetReadDeadline(s.expirePortals())
		if closed.Err() != nil { // after setting the deadline, by which Close ends a read
			return errShutdown
		}
		var m pgproto3.FrontendMessage
		if m, err = s.receive(); errors.Is(err, os.ErrDeadlineExceeded) {
			err = nil
		} else if err == nil {
			err = s.handle(closed, m)
			reflect.ValueOf(m).Elem().SetZero() // the library would keep the last message of each type
		}
	}
	return err
}

// release gives back what the session holds.
func (s *session) release() {
	s.closePortals()
	s.account.release(int(s.account.bytes))
}

// handle returns an error only if the session has to end.
func (s *session) handle(closed context.Context, m pgproto3.FrontendMessage) error {
	ctx, cancel := context.WithCancelCause(closed)
	defer cancel(nil)
	s.cancel.Store(&cancel)
	_ = s.SetWriteDeadline(time.Now().Add(queries.SendTimeout))
	_, isSync := m.(*pgproto3.Sync)
	_, isTerminate := m.(*pgproto3.Terminate)
	switch {
	case isTerminate:
		return errTerminated
	case isSync:
		s.skipping = false
		return s.ready()
	case s.skipping:
		return nil
	}
	if script, simple := m.(*pgproto3.Query); simple {
		if err := s.report(closed, s.runScript(ctx, script.String)); err != nil {
			return err
		}
		return s.ready()
	}
	err := s.handleExtended(ctx, m)
	s.skipping = err != nil
	return s.report(closed, err)
}

// report sends an error that fails only the transaction, and returns any other.
func (s *session) report(closed context.Context, err error) error {
	e, ok := errors.AsType[*sqlError](err)
	switch {
	case err != nil && closed.Err() != nil:
		return errShutdown
	case !ok || e.fatal:
		return err
	}
	s.failTransaction()
	s.send(e.response("ERROR"))
	return s.flush()
}

// ready ends an implicit transaction, and asks for the next query.
func (s *session) ready() error {
	if !s.transaction.open {
		s.endTransaction(true)
	}
	for name, value := range s.settings.changed() {
		s.send(&pgproto3.ParameterStatus{Name: name, Value: asText(value)})
	}
	s.send(&pgproto3.ReadyForQuery{TxStatus: s.transaction.status()})
	return s.flush()
}

// runScript runs the statements of a simple query, up to the first that fails.
func (s *session) runScript(ctx context.Context, script string) error {
	s.closeStatement("")
	s.closePortal("")
	if !utf8.ValidString(script) {
		return errEncoding
	}
	empty := true
	for command := range syntax.Split(script) {
		empty = false
		if err := s.runSimple(ctx, command); err != nil {
			return err
		}
	}
	if empty {
		s.send(&pgproto3.EmptyQueryResponse{})
	}
	return nil
}

func (s *session) runSimple(ctx context.Context, command syntax.Command) error {
	prepared, err := s.prepare(command)
	if err != nil {
		return err
	}
	p := &portal{statement: prepared}
	defer s.releasePortal(p)
	if prepared.returnsRows() {
		if err := s.open(ctx, p); err != nil {
			return err
		}
		s.send(p.description())
	}
	return s.execute(ctx, p, 0)
}

func (s *session) notify(severity, code, message string) {
	s.send((*pgproto3.NoticeResponse)(errorf(code, "%s", message).response(severity)))
}
