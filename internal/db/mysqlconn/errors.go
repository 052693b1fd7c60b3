package mysqlconn

import (
	"cmp"
	"context"
	"crypto/tls"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/netconf"
)

var errProtocol = connectors.Transient(errors.New("the server's answer does not follow MySQL's protocol"))

// outages lists the server's errors that pass with time.
var outages = []uint16{
	1021, 1030, 1037, 1041, 1114, 1135, // no disk, memory or thread
	1040, 1203, 1226, 1637, // too many connections or transactions
	1047, 1053, 3032, // starting, shutting down or offline
	1152, 1154, 1156, 1158, 1159, 1160, 1161, 1184, 2002, 2003, 2006, 2013, 4031, 9001, // a lost connection, also a proxy's
	1317, 1927, 1969, 3024, 3169, // killed, or out of time
	1020, 1180, 1205, 1213, 1412, 3100, 3101, 3572, // a conflict
	1290, 1792, 1836, // read-only, as during a failover
}

// refusedLogins lists the server's errors that another user or password can end.
var refusedLogins = []int{1045, 1698, 1862, 3118, 4151}

const (
	loginFix  = "correct the user and password in the url; if the account requires TLS or a certificate, set tls"
	grantFix  = "grant the right to the user in the url"
	packetFix = "raise the server's max_allowed_packet"
	expiryFix = "give the user a new password with ALTER USER"
	unlockFix = "unlock the user with ALTER USER and ACCOUNT UNLOCK"
)

// fixes holds the remedies that need no context.
var fixes = map[uint16]string{
	1045: loginFix, 1698: loginFix,
	1044: grantFix, 1142: grantFix, 1143: grantFix, 1227: grantFix,
	1820: expiryFix, 1862: expiryFix,
	3118: unlockFix, 4151: unlockFix,
	1153: packetFix,
	1049: "create the database, or correct its name",
	1130: "create the user for this machine's address",
	3159: "remove ssl-mode from the url",
}

// classify turns an error of the driver or the network into ErrTransient or a *SetupError.
func classify(err error) error {
	if server, ok := errors.AsType[*mysql.MySQLError](err); ok {
		if slices.Contains(outages, server.Number) {
			return connectors.Transient(server)
		}
		return Explain(server, fmt.Sprintf("%s (error %d)", server.Message, server.Number), cmp.Or(fixes[server.Number], "see the server's log messages"))
	}
	switch _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); {
	case errors.Is(err, context.Canceled):
		return err
	case untrusted:
		return Explain(err, err.Error(), netconf.UntrustedFix+"; if the certificate has no name, also end the url with ?ssl-mode=VERIFY_CA")
	case errors.Is(err, mysql.ErrNoTLS):
		return Explain(err, "the server does not offer TLS", "set its ssl_cert and ssl_key; or, to connect unencrypted, omit tls and end the url with ?ssl-mode=DISABLED")
	case errors.Is(err, mysql.ErrCleartextPassword):
		return Explain(err, "the server asks for the password in clear text, and its certificate was not verified", "name the server's authority in tls.ca")
	case errors.Is(err, mysql.ErrUnknownPlugin), errors.Is(err, mysql.ErrOldPassword):
		return Explain(err, "the user's authentication plugin is not supported", "use an account with caching_sha2_password, mysql_native_password or ed25519")
	case errors.Is(err, mysql.ErrPktTooLarge):
		return Explain(err, "a statement is longer than the server accepts", packetFix)
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("the server has not answered in time: %w", err)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, mysql.ErrInvalidConn), errors.Is(err, driver.ErrBadConn):
		err = errors.New("the server has closed the connection")
	}
	return connectors.Transient(err)
}

// Explain returns a SetupError in which Code still finds the cause's number.
func Explain(cause error, problem, fix string) error {
	return explained{&connectors.SetupError{Problem: problem, Fix: fix}, cause}
}

type explained struct {
	*connectors.SetupError
	cause error
}

func (e explained) Unwrap() []error { return []error{e.SetupError, e.cause} }

// Code returns the number of an error, or 0 if it is not the server's.
func Code(err error) int {
	if server, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return int(server.Number)
	}
	return 0
}

// Message returns the server's own text of an error, or "".
func Message(err error) string {
	if server, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return server.Message
	}
	return ""
}
