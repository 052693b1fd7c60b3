package pgwire

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/queries"
	"github.com/millrace/millrace/internal/db/pgcatalog"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/question"
)

// The SQLSTATEs, by PostgreSQL's names.
const (
	protocolViolation        = "08P01"
	featureNotSupported      = "0A000"
	dataException            = "22000"
	numericValueOutOfRange   = "22003"
	characterNotInRepertoire = "22021"
	invalidParameterValue    = "22023"
	invalidBinaryValue       = "22P03"
	activeTransaction        = "25001"
	readOnlyTransaction      = "25006"
	noActiveTransaction      = "25P01"
	inFailedTransaction      = "25P02"
	invalidStatementName     = "26000"
	invalidAuthorization     = "28000"
	invalidPassword          = "28P01"
	invalidCursorName        = "34000"
	invalidSavepoint         = "3B001"
	syntaxOrAccessViolation  = "42000"
	insufficientPrivilege    = "42501"
	syntaxError              = "42601"
	undefinedColumn          = "42703"
	undefinedObject          = "42704"
	undefinedFunction        = "42883"
	undefinedTable           = "42P01"
	undefinedParameter       = "42P02"
	duplicateCursor          = "42P03"
	duplicateStatement       = "42P05"
	insufficientResources    = "53000"
	tooManyConnections       = "53300"
	programLimitExceeded     = "54000"
	queryCanceled            = "57014"
	adminShutdown            = "57P01"
	cannotConnectNow         = "57P03"
	systemError              = "58000"
	internalError            = "XX000"
)

var (
	errCanceled = errorf(queryCanceled, "canceling statement due to user request")
	errTimeout  = errorf(queryCanceled, "canceling statement due to statement timeout")
	errShutdown = fatalf(adminShutdown, "Millrace is shutting down")
	errAborted  = errorf(inFailedTransaction, "current transaction is aborted, commands ignored until end of transaction block")
	errEncoding = errorf(characterNotInRepertoire, "the statement is not UTF-8 text; save it as that")
	errWrite    = errorf(readOnlyTransaction, "this server only reads the results of pipelines; to change one, write to the pipeline's input")
)

// sqlError is an error that the client gets. After any other, the connection is of no more use.
type sqlError struct {
	code, message string
	position      int // the rune of the client's text, from 1; or 0
	fatal         bool
	routine       string
}

func errorf(code, format string, args ...any) *sqlError {
	return &sqlError{code: code, message: fmt.Sprintf(format, args...)}
}

// fatalf returns an error that ends the session.
func fatalf(code, format string, args ...any) *sqlError {
	e := errorf(code, format, args...)
	e.fatal = true
	return e
}

func (e *sqlError) Error() string { return e.message }

func (e *sqlError) response(severity string) *pgproto3.ErrorResponse {
	return &pgproto3.ErrorResponse{
		Severity: severity, SeverityUnlocalized: severity, Code: e.code, Message: asText(e.message), Position: int32(e.position), Routine: e.routine,
	}
}

// asText makes a string fit a message, in which a zero byte would end it and begin the next field.
func asText(s string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(s, "\x00", "\uFFFD"), "\uFFFD")
}

var (
	byRule = map[string]string{
		"sql-syntax": syntaxError, "sql-unsupported": featureNotSupported, "not-constant": featureNotSupported, "too-large": programLimitExceeded,
		"unknown-name": undefinedTable, "unknown-column": undefinedColumn, "unknown-parameter": undefinedParameter,
		"unknown-function": undefinedFunction, "argument-count": undefinedFunction, "type-mismatch": undefinedFunction,
		"bad-argument": dataException, "always-fails": dataException, queries.BadParameter: invalidBinaryValue,
		pgcatalog.UnknownObject: undefinedObject, queries.OutOfRange: numericValueOutOfRange,
	}
	byKind = map[question.Kind]string{
		question.BadQuery: syntaxOrAccessViolation, question.NotFound: undefinedTable, question.Forbidden: insufficientPrivilege,
		question.BadRow: dataException, question.OverLimit: insufficientResources, question.Unavailable: systemError,
	}
	byStatus = map[int]string{
		http.StatusUnauthorized: invalidPassword, http.StatusForbidden: insufficientPrivilege, http.StatusGatewayTimeout: queryCanceled,
		http.StatusUnprocessableEntity: insufficientResources, http.StatusTooManyRequests: insufficientResources, http.StatusServiceUnavailable: cannotConnectNow,
	}
)

// fromHost returns the error of a host for its client. offset is where the query begins in the client's text.
func fromHost(err error, offset int) *sqlError {
	if own, ok := errors.AsType[*sqlError](err); ok {
		return own
	}
	if fault, ok := errors.AsType[*ask.Error](err); ok {
		e := errorf(cmp.Or(byRule[fault.Rule], byKind[fault.Kind], internalError), "%s", fault.Message)
		if fault.Param == "sql" && fault.At >= 0 {
			e.position = offset + fault.At + 1
		}
		return e
	}
	if problem, ok := errors.AsType[*api.Problem](err); ok {
		return errorf(cmp.Or(byStatus[problem.Status], internalError), "%s", problem.Detail)
	}
	return errorf(systemError, "%v", err)
}
