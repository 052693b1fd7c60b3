package pgwire

import (
	"bytes"
	"context"
	"slices"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/internal/console/internal/queries"
	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// What Describe and Close can name.
const (
	statementObject = 'S'
	portalObject    = 'P'
)

// handleExtended handles a message of the extended protocol, other than Sync.
func (s *session) handleExtended(ctx context.Context, m pgproto3.FrontendMessage) error {
	switch m := m.(type) {
	case *pgproto3.Parse:
		return s.parse(m)
	case *pgproto3.Bind:
		return s.bind(ctx, m)
	case *pgproto3.Describe:
		if m.ObjectType == statementObject {
			return s.describeStatement(ctx, m.Name)
		}
		return s.describePortal(ctx, m.Name)
	case *pgproto3.Execute:
		p, err := s.portal(m.Portal)
		if err != nil {
			return err
		}
		return s.execute(ctx, p, int64(max(int32(m.MaxRows), 0)))
	case *pgproto3.Close:
		if m.ObjectType == statementObject {
			s.closeStatement(m.Name)
		} else {
			s.closePortal(m.Name)
		}
		s.send(&pgproto3.CloseComplete{})
		return nil
	case *pgproto3.Flush:
		return s.flush()
	case *pgproto3.FunctionCall:
		return fatalf(featureNotSupported, "the fast-path interface is not supported; call the function in a SELECT")
	}
	return fatalf(protocolViolation, "the message %T is not expected here", m)
}

func (s *session) parse(m *pgproto3.Parse) error {
	if m.Name == "" {
		s.closeStatement("")
	}
	if s.statements.byName[m.Name] != nil {
		return errorf(duplicateStatement, "prepared statement %q already exists", m.Name)
	}
	if !utf8.ValidString(m.Query) {
		return errEncoding
	}
	var command syntax.Command
	for next := range syntax.Split(m.Query) {
		if command.Text != "" {
			return errorf(syntaxError, "cannot insert multiple commands into a prepared statement")
		}
		command = next
	}
	prepared, err := s.prepare(command)
	if err != nil {
		return err
	}
	prepared.types = make([]pgtypes.Type, max(command.Parameters, len(m.ParameterOIDs)))
	for i, oid := range m.ParameterOIDs {
		var supported bool
		if prepared.types[i], supported = pgtypes.OfParameter(oid); !supported {
			return errorf(featureNotSupported, "the parameter $%d has the type with the OID %d, which is not supported; send it as text", i+1, oid)
		}
	}
	prepared.bytes = len(m.Name) + len(m.Query) + objectBytes + entryBytes*len(prepared.types)
	if prepared.command != nil {
		prepared.bytes += entryBytes * len(command.Words) // for what they have become
	}
	if err := s.account.reserve(prepared.bytes); err != nil {
		return err
	}
	prepared.users++
	s.statements.byName[m.Name] = prepared
	s.send(&pgproto3.ParseComplete{})
	return nil
}

func (s *session) bind(ctx context.Context, m *pgproto3.Bind) error {
	prepared, err := s.statement(m.PreparedStatement)
	if err != nil {
		return err
	}
	if m.DestinationPortal == "" {
		s.closePortal("")
	}
	switch formats := len(m.ParameterFormatCodes); {
	case s.portals.byName[m.DestinationPortal] != nil:
		return errorf(duplicateCursor, "portal %q already exists", m.DestinationPortal)
	case len(m.Parameters) != len(prepared.types):
		return errorf(protocolViolation, "bind message supplies %d parameters, but prepared statement %q requires %d", len(m.Parameters), m.PreparedStatement, len(prepared.types))
	case formats > 1 && formats != len(m.Parameters):
		return errorf(protocolViolation, "bind message has %d parameter formats but %d parameters", formats, len(m.Parameters))
	case slices.ContainsFunc(slices.Concat(m.ParameterFormatCodes, m.ResultFormatCodes), func(code int16) bool { return code != 0 && code != 1 }):
		return errorf(invalidParameterValue, "a format is neither text nor binary")
	}
	p := &portal{statement: prepared, bytes: len(m.DestinationPortal) + objectBytes + len(m.ResultFormatCodes)}
	p.query.Parameters = make([]queries.Parameter, 0, len(m.Parameters))
	for _, code := range m.ResultFormatCodes {
		p.query.Binary = append(p.query.Binary, code == pgproto3.BinaryFormat)
	}
	for i, value := range m.Parameters {
		parameter := queries.Parameter{Type: prepared.types[i], Value: bytes.Clone(value)}
		if codes := m.ParameterFormatCodes; value != nil && len(codes) > 0 && codes[min(i, len(codes)-1)] == pgproto3.BinaryFormat {
			if parameter.BinaryAs, err = s.typeOfParameter(ctx, prepared, i); err != nil {
				return err
			}
		}
		p.query.Parameters = append(p.query.Parameters, parameter)
		p.bytes += entryBytes + len(value)
	}
	if err := s.account.reserve(p.bytes); err != nil {
		return err
	}
	prepared.users++
	s.portals.byName[m.DestinationPortal] = p
	s.send(&pgproto3.BindComplete{})
	return nil
}

func (s *session) describeStatement(ctx context.Context, name string) error {
	prepared, err := s.statement(name)
	if err == nil {
		err = s.describe(ctx, prepared)
	}
	if err != nil {
		return err
	}
	var parameters pgproto3.ParameterDescription
	for _, t := range prepared.described {
		parameters.ParameterOIDs = append(parameters.ParameterOIDs, t.ID())
	}
	s.send(&parameters)
	if prepared.returnsRows() {
		s.send(rowDescription(prepared.columns, &queries.Statement{}))
	} else {
		s.send(&pgproto3.NoData{})
	}
	return nil
}

// describePortal runs a query, since Execute nearly always follows, and planning it twice would double the cost of a quick one.
func (s *session) describePortal(ctx context.Context, name string) error {
	p, err := s.portal(name)
	if err != nil {
		return err
	}
	if !p.statement.returnsRows() {
		s.send(&pgproto3.NoData{})
		return nil
	}
	if c := p.statement.command; c != nil { // set_config must wait for Execute
		s.send(rowDescription(c.columns, &p.query))
		return nil
	}
	if err := s.open(ctx, p); err != nil {
		return err
	}
	s.send(p.description())
	return nil
}
