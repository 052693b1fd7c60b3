package pg

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/netconf"
)

// outages lists the SQLSTATEs and their classes that pass with time: a lost connection, a read-only server
// during a failover, a conflict, a lack of resources, an object in use, a shutdown and an I/O error.
var outages = []string{"08", "25006", "25P03", "25P04", "40", "53", "55006", "55P03", "57", "58030"}

// fixes holds the remedies that need no context, by SQLSTATE.
var fixes = map[string]string{
	"28000": "check the user in the url, and the server's pg_hba.conf",
	"28P01": "correct the user and password in the url",
	"3D000": "correct the database in the url",
	"42501": "grant the right to the user in the url",
}

// Classify turns an error of pgconn into ErrTransient or a *SetupError, without the URL. Code still finds the
// SQLSTATE. It returns nil, a cancellation and an error that is already classified as they are.
func Classify(err error) error {
	_, setup := errors.AsType[*connectors.SetupError](err)
	if err == nil || setup || errors.Is(err, connectors.ErrTransient) || errors.Is(err, context.Canceled) {
		return err
	}
	if server, ok := errors.AsType[*pgconn.PgError](err); ok {
		return classifyServer(server)
	}
	if connect, ok := errors.AsType[*pgconn.ConnectError](err); ok {
		err = lastAttempt(connect.Unwrap())
	}
	if strings.Contains(err.Error(), "server refused TLS") { // pgconn has no type for it
		return &connectors.SetupError{Problem: "the server does not offer TLS",
			Fix: "set ssl = on in postgresql.conf; or, to send passwords and rows in clear text, give the url sslmode=disable, and no tls"}
	}
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return &connectors.SetupError{Problem: err.Error(),
			Fix: netconf.UntrustedFix + "; without tls, the url's sslrootcert=FILE names the authority, and sslmode=require encrypts without verifying"}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the server has closed the connection")
	}
	return netconf.Failure(err)
}

// lastAttempt returns the last of the errors of a connection's addresses and TLS modes.
func lastAttempt(err error) error {
	if all, ok := err.(interface{ Unwrap() []error }); ok {
		return all.Unwrap()[len(all.Unwrap())-1]
	}
	return err
}

func classifyServer(err *pgconn.PgError) error {
	if parameter, ok := strings.CutPrefix(err.Message, "unsupported startup parameter"); ok { // PgBouncer's, with the code of a lost connection
		fix := "remove it from the url, or connect to the server directly"
		if strings.Contains(parameter, "replication") {
			fix = "a source needs a direct connection, so name the server itself in the url"
		}
		return serverFault{&connectors.SetupError{Problem: "the url leads to a connection pooler, which answers: " + err.Message, Fix: fix}, err}
	}
	for _, prefix := range outages {
		if strings.HasPrefix(err.Code, prefix) {
			return connectors.Transient(err)
		}
	}
	setup := &connectors.SetupError{Problem: err.Message + " (SQLSTATE " + err.Code + ")", Fix: cmp.Or(fixes[err.Code], err.Hint, "see the server's log messages")}
	return serverFault{setup, err}
}

// serverFault is a SetupError that keeps the server's error.
type serverFault struct {
	*connectors.SetupError
	cause *pgconn.PgError
}

func (e serverFault) Unwrap() []error { return []error{e.SetupError, e.cause} }

// Code returns the SQLSTATE of an error, or "" if it is not the server's.
func Code(err error) string {
	if server, ok := errors.AsType[*pgconn.PgError](err); ok {
		return server.Code
	}
	return ""
}
