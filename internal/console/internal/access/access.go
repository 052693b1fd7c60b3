// Package access decides who a request to the console comes from. It does not decide what the
// caller may do: the brokers do.
package access

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/net/httpguard"
)

// ErrReadsTablesOnly refuses a Reader everything else.
var ErrReadsTablesOnly = api.Errorf(http.StatusForbidden, "this token only reads tables, with GET /v1/pipelines/NAME/tables or /v1/query; for anything else use the console's own login")

const embeddedLogin = "send the token that the program gives to Advertise, in https://:TOKEN@HOST:PORT, as Authorization: Bearer TOKEN"

// Caller is an authenticated visitor.
type Caller struct {
	Principal string // "" for the holder of a token
	// Owner means that the caller has the token, and so acts as the process itself.
	Owner bool
	// Reader means that the caller has a read token. It has no principal, and can only read tables.
	Reader bool
	// Valid reports whether the login still holds.
	Valid func() bool
}

// Anonymous is the caller without a login.
var Anonymous = Caller{Principal: "User:ANONYMOUS", Valid: always}

// Credentials is a user with a password, or a token.
type Credentials struct {
	User     string `json:"user"`
	Password string `json:"password"`
	Token    string `json:"token"`
}

// Gate authenticates requests. Its fields are those of console.Log; the zero value admits nobody.
// It is safe for concurrent use.
type Gate struct {
	Anonymous    bool
	Tokens       func() (token string, readTokens []string)
	Authenticate func(ctx context.Context, user, password, host string) (valid func() bool, err error)
	// Embedded means that a Go program serves the console, on a listener that other machines may reach.
	Embedded bool

	logins  logins
	pending httpguard.Pending
}

// Method returns what a visitor needs to get in: "none", "password" or "token".
func (g *Gate) Method(r *http.Request) string {
	switch {
	case g.Anonymous && !httpguard.Proxied(r) && !(g.Embedded && httpguard.FromOutside(r)):
		return "none"
	case g.Authenticate != nil:
		return "password"
	}
	return "token"
}

// Identify returns the caller by the Authorization header, else by the cookie, else as anonymous.
// Wrong credentials never fall back to anonymous.
func (g *Gate) Identify(r *http.Request) (Caller, error) {
	if user, password, ok := r.BasicAuth(); ok {
		return g.check(r, Credentials{User: user, Password: password})
	}
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return g.check(r, Credentials{Token: token})
	} else if scheme != "" {
		return Caller{}, unauthorized("the Authorization header is invalid: use Basic or Bearer")
	}
	if c, ok := g.logins.find(loginID(r)); ok {
		return c, nil
	}
	own, readers := g.tokens()
	switch method := g.Method(r); {
	case method == "none":
		return Anonymous, nil
	case method == "password":
		return Caller{}, unauthorized("log in with a user of the log")
	case g.Embedded:
		return Caller{}, unauthorized(embeddedLogin)
	case len(readers) > 0:
		return Caller{}, unauthorized("send a token of --admin-token-file as Authorization: Bearer TOKEN, or open the link that Millrace gave when it started")
	case own == "":
		return Caller{}, api.Errorf(http.StatusForbidden, "the console has no login, so it does not serve requests through a proxy; use an SSH tunnel, or add a SASL listener")
	}
	return Caller{}, unauthorized("open the link with the token that Millrace gave when it started")
}

// Login checks credentials and sets the cookie of a new login, which replaces the request's.
func (g *Gate) Login(w http.ResponseWriter, r *http.Request, with Credentials) (Caller, error) {
	c, err := g.check(r, with)
	if err != nil {
		return Caller{}, err
	}
	if c.Reader {
		return Caller{}, ErrReadsTablesOnly
	}
	g.logins.remove(loginID(r))
	setCookie(w, r, g.logins.add(c), int(loginLifetime.Seconds()))
	return c, nil
}

// Logout ends the request's login, if it has one.
func (g *Gate) Logout(w http.ResponseWriter, r *http.Request) {
	g.logins.remove(loginID(r))
	setCookie(w, r, "", -1)
}

// Challenge returns the WWW-Authenticate header. Browsers are not offered Basic, because they
// would show their own dialog and keep the password after a logout.
func (g *Gate) Challenge(r *http.Request) string {
	if g.Authenticate != nil && r.Header.Get("Sec-Fetch-Site") == "" {
		return `Basic realm="Millrace", charset="UTF-8"`
	}
	return `Bearer realm="Millrace"`
}

func (g *Gate) check(r *http.Request, with Credentials) (Caller, error) {
	return g.Check(r.Context(), httpguard.RemoteHost(r), with)
}

// Check returns the caller who has sent credentials from an IP address.
func (g *Gate) Check(ctx context.Context, host string, with Credentials) (Caller, error) {
	switch {
	case with.Token != "":
		return g.checkToken(with.Token)
	case g.Embedded:
		return Caller{}, unauthorized("this console takes no passwords; " + embeddedLogin)
	case g.Authenticate == nil:
		return Caller{}, unauthorized("this console takes no passwords; use the link that Millrace gave when it started")
	}
	if !g.pending.Begin(host) {
		return Caller{}, api.Errorf(http.StatusTooManyRequests, "too many passwords are being checked at once; try again")
	}
	defer g.pending.End(host)
	valid, err := g.Authenticate(ctx, with.User, with.Password, host)
	if errors.Is(err, client.ErrAuthentication) {
		return Caller{}, unauthorized("the user or the password is wrong")
	} else if err != nil {
		return Caller{}, api.Errorf(http.StatusServiceUnavailable, "the password could not be checked: %v; try again", err)
	}
	return Caller{Principal: "User:" + with.User, Valid: valid}, nil
}

func (g *Gate) checkToken(token string) (Caller, error) {
	isOwner := func() bool {
		own, _ := g.tokens()
		return isAmong(token, own)
	}
	isReader := func() bool {
		_, readers := g.tokens()
		return isAmong(token, readers...)
	}
	switch _, readers := g.tokens(); {
	case isOwner():
		return Caller{Owner: true, Valid: isOwner}, nil
	case isReader():
		return Caller{Reader: true, Valid: isReader}, nil
	case g.Embedded:
		return Caller{}, unauthorized("the token is wrong; " + embeddedLogin)
	case len(readers) > 0:
		return Caller{}, unauthorized("the token is wrong; use one that is in --admin-token-file, or the newest link")
	}
	return Caller{}, unauthorized("the token is wrong; it changes at each start, so use the newest link, or the token of --admin-login-file if the run has one")
}

func (g *Gate) tokens() (own string, readers []string) {
	if g.Tokens == nil {
		return "", nil
	}
	return g.Tokens()
}

// isAmong compares digests, so that its time reveals neither a secret's bytes nor its length.
func isAmong(token string, secrets ...string) bool {
	got, found := sha256.Sum256([]byte(token)), 0
	for _, secret := range secrets {
		want := sha256.Sum256([]byte(secret))
		found |= subtle.ConstantTimeCompare(got[:], want[:])
	}
	return found == 1
}

func always() bool { return true }

func unauthorized(detail string) error { return api.Errorf(http.StatusUnauthorized, "%s", detail) }

// cookieName contains the port as the browser sees it. Cookies ignore ports, so two consoles on
// one host would otherwise log each other out.
func cookieName(r *http.Request) string { return "millrace_" + (&url.URL{Host: r.Host}).Port() }

func loginID(r *http.Request) string {
	c, err := r.Cookie(cookieName(r))
	if err != nil {
		return ""
	}
	return c.Value
}

func setCookie(w http.ResponseWriter, r *http.Request, id string, maxAgeSeconds int) {
	http.SetCookie(w, &http.Cookie{
		Name: cookieName(r), Value: id, Path: mountPoint(r) + "/v1", MaxAge: maxAgeSeconds,
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: r.TLS != nil,
	})
}

// mountPoint returns the prefix that http.StripPrefix has removed from a request's path, or "".
func mountPoint(r *http.Request) string {
	sent, err := url.ParseRequestURI(r.RequestURI)
	if err != nil {
		return ""
	}
	return strings.TrimSuffix(sent.EscapedPath(), r.URL.EscapedPath())
}
