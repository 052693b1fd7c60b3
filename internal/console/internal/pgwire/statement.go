package pgwire

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/internal/console/internal/queries"
	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// errChangedTypes has the routine by which JDBC and asyncpg know that they can prepare the statement again.
var errChangedTypes = &sqlError{
	code: featureNotSupported, routine: "RevalidateCachedQuery",
	message: "cached plan must not change result type: the columns have changed since this statement was described; prepare it again",
}

// statement is a query or a command. Nothing of a query's plan is kept, so each execution sees the pipelines as they are then.
type statement struct {
	text     string // of a query
	at       int    // where that begins in the client's text
	mayWrite bool   // see syntax.Command
	copies   bool   // the query is inside a binary COPY
	command  *command

	types     []pgtypes.Type // of the parameters; the zero Type where the client has left that open
	described []pgtypes.Type // the same without any that is open; nil until that is asked for
	columns   []sql.Column   // as the client has first been told; nil until then
	bytes     int            // in the session's account; 0 for a simple query
	users     int            // its name and its portals, which can outlive the name
}

// prepare finds out what kind of statement some text is.
func (s *session) prepare(c syntax.Command) (*statement, error) {
	prepared := &statement{text: c.Text, at: c.At, mayWrite: c.MayWrite}
	var err error
	if copied := copiedQuery(c); copied != nil {
		prepared = copied
	} else if !isQuery(c) || callsSetConfig(c) {
		prepared.text = ""
		prepared.command, err = parseCommand(c)
	}
	if refusal := s.admit(prepared); refusal != nil {
		return nil, refusal
	}
	return prepared, err
}

// returnsRows reports whether a statement has a RowDescription.
func (p *statement) returnsRows() bool {
	return p.command == nil && !p.copies || p.command != nil && p.command.show != nil
}

// admit returns why a statement cannot be used now, or nil.
func (s *session) admit(p *statement) error {
	switch {
	case !s.visitor.Valid():
		return fatalf(invalidAuthorization, "the login has ended; connect again")
	case s.transaction.failed && (p.command == nil || !p.command.recovers):
		return errAborted
	}
	return nil
}

func (s *session) statement(name string) (*statement, error) {
	p := s.statements.byName[name]
	if p == nil {
		return nil, errorf(invalidStatementName, "prepared statement %q does not exist", name)
	}
	return p, s.admit(p)
}

func (s *session) closeStatement(name string) {
	if p := s.statements.byName[name]; p != nil {
		s.releaseStatement(p)
		s.statements.remove(name)
	}
}

// releaseStatement gives back a statement's bytes after its last user.
func (s *session) releaseStatement(p *statement) {
	p.users--
	if p.users == 0 {
		s.account.release(p.bytes)
	}
}

func (s *session) typeOfParameter(ctx context.Context, p *statement, index int) (pgtypes.Type, error) {
	if p.types[index].OID != 0 {
		return p.types[index], nil
	}
	if p.described == nil {
		if err := s.describe(ctx, p); err != nil {
			return pgtypes.Type{}, err
		}
	}
	return p.described[index], nil
}

// describe sets the types of a statement's parameters and columns.
func (s *session) describe(ctx context.Context, p *statement) error {
	if p.command != nil {
		p.described = nil
		for i, t := range p.types {
			needed := pgtypes.Text
			if slices.Contains(p.command.booleanParameters, i+1) {
				needed = pgtypes.Boolean
			}
			p.described = append(p.described, cmp.Or(t, pgtypes.Type{Base: needed}))
		}
		p.columns = p.command.columns
		return nil
	}
	q := queries.Statement{Describe: true}
	for _, t := range p.types {
		q.Parameters = append(q.Parameters, queries.Parameter{Type: t})
	}
	rows, err := s.query(ctx, p, q)
	if err != nil {
		return err
	}
	p.described = rows.Parameters
	return rows.Close()
}

// query has the host run a statement in the session's settings.
func (s *session) query(ctx context.Context, p *statement, q queries.Statement) (*queries.Rows, error) {
	q.SQL, q.Zone = p.text, s.settings.get(timeZone)
	q.Session = ask.Session{User: s.user, Database: s.database, ProcessID: s.id, SearchPath: s.settings.schemas(s.user), Settings: s.settings.all()}
	q.Session.DayFirst = s.settings.get(dateStyle) == dayFirst
	if limit := s.settings.timeout(); limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, limit, errTimeout)
		defer cancel()
	}
	rows, err := s.visitor.Run(ctx, q)
	if err != nil {
		e := fromHost(cmp.Or(context.Cause(ctx), err), p.at)
		if p.mayWrite && (e.code == syntaxError || e.code == featureNotSupported) { // such as WITH … INSERT
			return nil, errWrite
		}
		return nil, e
	}
	if err := s.fixColumns(p, rows.Columns); err != nil {
		_ = rows.Close()
		return nil, err
	}
	return rows, nil
}

// fixColumns remembers the first columns of a statement, and refuses others. Its client would misread their values.
func (s *session) fixColumns(p *statement, columns []sql.Column) error {
	if p.columns != nil {
		if !slices.EqualFunc(p.columns, columns, func(a, b sql.Column) bool { return a.Name == b.Name && a.Type.ID() == b.Type.ID() }) {
			return errChangedTypes
		}
		return nil
	}
	if p.bytes > 0 { // the session keeps it
		bytes := columnsBytes(columns)
		if err := s.account.reserve(bytes); err != nil {
			return err
		}
		p.bytes += bytes
	}
	p.columns = columns
	return nil
}

// rowDescription names no table for any column, so that JDBC need not ask the catalog about it.
func rowDescription(columns []sql.Column, formats *queries.Statement) *pgproto3.RowDescription {
	var d pgproto3.RowDescription
	for i, c := range columns {
		field := pgproto3.FieldDescription{Name: []byte(asText(c.Name)), DataTypeOID: c.Type.ID(), DataTypeSize: c.Type.Length(), TypeModifier: c.Type.Modifier()}
		if formats.IsBinary(i) {
			field.Format = pgproto3.BinaryFormat
		}
		d.Fields = append(d.Fields, field)
	}
	return &d
}

func isQuery(c syntax.Command) bool {
	if len(c.Words) == 0 {
		return c.Fault != nil // the parser reports it
	}
	return slices.Contains(strings.Fields("select with values ("), c.Words[0].Key)
}
