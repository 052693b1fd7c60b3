package console

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"

	"github.com/millrace/millrace/internal/console/internal/access"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/pgwire"
	"github.com/millrace/millrace/internal/console/internal/queries"
)

// The users of SQL sessions that are not the log's.
const (
	tokenUser     = "token"     // its password is a token
	anonymousUser = "anonymous" // needs none where visitors can either log in or not
)

// ServeSQL lets PostgreSQL's clients read the sinks of pipelines. It returns nil once the console is closed, and closes l.
//
// With a config, sessions must use TLS. Unless l is on loopback it needs one, and nobody is anonymous. It also needs Options.Queries.
func (c *Console) ServeSQL(l net.Listener, config *tls.Config) error {
	address, _ := l.Addr().(*net.TCPAddr)
	local := address != nil && address.IP.IsLoopback()
	switch {
	case c.queries.Runner == nil:
		return errors.Join(errors.New("the console runs no queries; set Options.Queries"), l.Close())
	case !local && config == nil:
		return errors.Join(errors.New("other machines can reach this address, so it needs TLS"), l.Close())
	}
	return c.sessions.Serve(l, pgwire.Listening{TLS: config, Local: local})
}

// sqlHost gives SQL sessions the logins and the queries of HTTP requests.
type sqlHost struct{ *Console }

// LogIn implements pgwire.Host.
func (h sqlHost) LogIn(ctx context.Context, login pgwire.Login) (pgwire.Visitor, error) {
	l := h.log.Load()
	if l == nil {
		return nil, api.Errorf(http.StatusServiceUnavailable, "the node is starting; its console's /readyz shows what it waits for")
	}
	caller, err := l.identifySQL(ctx, login)
	if err != nil {
		return nil, err
	}
	r := l.requestOf(caller, login.Host)
	v := queries.Visitor{Viewer: api.Viewer{Principal: caller.Principal, Host: login.Host}, Reader: r.Reader, Cluster: r.Cluster, Registry: r.Registry()}
	return sqlVisitor{&h.queries, v, caller.Valid}, nil
}

// identifySQL asks for a password unless the client is anonymous. In this protocol, a client cannot offer one by itself.
func (l *gatedLog) identifySQL(ctx context.Context, login pgwire.Login) (access.Caller, error) {
	open := l.Anonymous && login.Local
	switch {
	case login.User == tokenUser:
	case open && (l.Authenticate == nil || login.User == anonymousUser):
		return access.Anonymous, nil
	case l.Authenticate == nil:
		return access.Caller{}, api.Errorf(http.StatusUnauthorized, "this server has no users; connect as the user %s, with a token as the password", tokenUser)
	}
	password, err := login.Password()
	switch {
	case err != nil:
		return access.Caller{}, err
	case password == "":
		return access.Caller{}, api.Errorf(http.StatusUnauthorized, "the password is empty")
	case login.User == tokenUser:
		return l.gate.Check(ctx, login.Host, access.Credentials{Token: password})
	}
	return l.gate.Check(ctx, login.Host, access.Credentials{User: login.User, Password: password})
}

type sqlVisitor struct {
	queries *queries.Resource
	visitor queries.Visitor
	valid   func() bool
}

// Valid implements pgwire.Visitor.
func (v sqlVisitor) Valid() bool { return v.valid() }

// Zone implements pgwire.Visitor.
func (v sqlVisitor) Zone(ctx context.Context, pipeline string) (string, error) {
	return v.queries.Zone(ctx, v.visitor, pipeline)
}

// Run implements pgwire.Visitor.
func (v sqlVisitor) Run(ctx context.Context, s queries.Statement) (*queries.Rows, error) {
	return v.queries.Run(ctx, v.visitor, s)
}
