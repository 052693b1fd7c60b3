package pgwire

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

// What a first message has in place of a version.
const (
	cancelRequest = 1234<<16 | 5678
	tlsRequest    = 1234<<16 | 5679
	gssRequest    = 1234<<16 | 5680
)

// extensionPrefix begins the startup parameters that ask for an extension of the protocol.
const extensionPrefix = "_pq_."

// logIn returns a registered session, or nil if the client has failed to log in or has only canceled a statement.
func (s *Server) logIn(c *connection, how Listening) (*session, error) {
	ctx, cancel := context.WithTimeout(s.closed, loginTimeout)
	defer cancel()
	_ = c.SetDeadline(time.Now().Add(loginTimeout))
	parameters, err := s.startUp(c, how.TLS)
	if parameters == nil {
		return nil, err
	}
	user := parameters["user"]
	if user == "" {
		return nil, errorf(invalidAuthorization, "the client has sent no user name")
	}
	host, _, _ := net.SplitHostPort(c.RemoteAddr().String())
	visitor, err := s.host.LogIn(ctx, Login{User: user, Host: host, Local: how.Local, Password: c.askForPassword})
	if err != nil {
		return nil, fromHost(err, 0)
	}
	database := cmp.Or(parameters["database"], user)
	zone, err := visitor.Zone(ctx, database)
	if err != nil {
		return nil, errorf(cannotConnectNow, "the log does not answer (%v); try again", err)
	}
	session := newSession(c, visitor, &s.budget, user, database)
	if err = session.settings.begin(user, database, zone, parameters); err == nil {
		err = s.register(session)
	}
	if err != nil {
		return nil, err
	}
	c.in.SetMaxBodyLen(maxMessageBytes)
	c.send(&pgproto3.AuthenticationOk{})
	c.send(&pgproto3.BackendKeyData{ProcessID: session.id, SecretKey: session.secret})
	return session, nil
}

// startUp answers the requests for encryption, and returns the parameters of the startup message or nil.
func (s *Server) startUp(c *connection, config *tls.Config) (map[string]string, error) {
	encrypted := false
	for range 3 { // a client asks for each kind of encryption once
		message, err := readFirst(c.Conn)
		if err != nil {
			return nil, err
		}
		switch code := binary.BigEndian.Uint32(message); {
		case code == cancelRequest && len(message) >= 8:
			s.cancelStatement(binary.BigEndian.Uint32(message[4:]), message[8:])
			return nil, nil
		case code == tlsRequest && config != nil && !encrypted:
			_, err = c.Write([]byte{'S'})
			c.use(tls.Server(c.Conn, config))
			encrypted = true
		case code == tlsRequest, code == gssRequest:
			_, err = c.Write([]byte{'N'})
		case config != nil && !encrypted:
			return nil, errorf(invalidAuthorization, "this server needs TLS; connect with sslmode=verify-full")
		default:
			return c.negotiate(message)
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, errorf(protocolViolation, "the client has asked for encryption too often")
}

// readFirst reads a message without a type, and not a byte more.
func readFirst(r io.Reader) ([]byte, error) {
	var header [4]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(header[:])
	if size < 8 || size > maxLoginBytes {
		return nil, errorf(protocolViolation, "this address serves PostgreSQL's protocol, whose first message has at most %d bytes", maxLoginBytes)
	}
	message := make([]byte, size-4)
	_, err := io.ReadFull(r, message)
	return message, err
}

// negotiate decodes a startup message, and tells a client that wants more than version 3.0 what it gets.
func (c *connection) negotiate(message []byte) (map[string]string, error) {
	version := binary.BigEndian.Uint32(message)
	if version>>16 != 3 {
		return nil, errorf(featureNotSupported, "the client wants protocol %d.%d, and this server has 3.0", version>>16, uint16(version))
	}
	binary.BigEndian.PutUint32(message, pgproto3.ProtocolVersion30)
	var startup pgproto3.StartupMessage
	if err := startup.Decode(message); err != nil {
		return nil, errorf(protocolViolation, "the startup message is invalid: %v", err)
	}
	var extensions []string
	for _, name := range slices.Sorted(maps.Keys(startup.Parameters)) {
		if strings.HasPrefix(name, extensionPrefix) {
			extensions = append(extensions, name)
			delete(startup.Parameters, name)
		}
	}
	if version != pgproto3.ProtocolVersion30 || extensions != nil {
		// PostgreSQL sends the whole version in this field, and libpq insists on that.
		c.send(&pgproto3.NegotiateProtocolVersion{NewestMinorProtocol: pgproto3.ProtocolVersion30, UnrecognizedOptions: extensions})
	}
	return startup.Parameters, nil
}

func (c *connection) askForPassword() (string, error) {
	c.send(&pgproto3.AuthenticationCleartextPassword{})
	if err := c.flush(); err != nil {
		return "", err
	}
	m, err := c.receive()
	if err != nil {
		return "", err
	}
	password, ok := m.(*pgproto3.PasswordMessage)
	if !ok {
		return "", errorf(protocolViolation, "the client has not sent a password")
	}
	return password.Password, nil
}
