package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/sasl"
	"github.com/millrace/millrace/log/internal/wire"
)

// login is the SASL state of a connection:
//
//	initial --SaslHandshake--> exchanging --SaslAuthenticate...--> done
//	                               ^                                 |
//	                               '-----SaslHandshake (KIP-368)-----'
//
// After SaslHandshake version 0, tokens are bare frames, as they were before Kafka 1.0.
//
// Invariants:
//
//  1. Only the worker changes a login.
//  2. Until the first login completes, the reader reads a frame only after the previous
//     response is written. An unauthenticated client thus holds one request or response,
//     and the reader knows in time whether the next frame is a request or a token.
//  3. Reauthentication cannot change the user or the mechanism.
//  4. During reauthentication only SASL and ApiVersions are served.
type login struct {
	srv      *Server
	listener *Listener

	state    loginState
	raw      bool // tokens come without a header
	exchange *sasl.Exchange
	subnet   string // the key in loginLimiter
	before   Users  // snapshot from before the exchange read any credential

	// The last successful login.
	user      string
	created   uint64 // see Users.UserSince
	mechanism sasl.Mechanism
	since     time.Time
	expires   time.Time // zero is never
	checked   Users     // the last snapshot in which user existed
}

type loginState uint8

const (
	loginInitial loginState = iota
	loginExchanging
	loginDone
)

// Both slow down password guessing and have Kafka's values; failureDelay is its
// connection.failed.authentication.delay.ms.
const (
	failureDelay      = 100 * time.Millisecond
	minReauthInterval = time.Second
)

var (
	errSessionExpired = errors.New("the authentication has expired and the client did not renew it")
	errUserDeleted    = errors.New("the user was deleted")
	errAuthInProgress = errors.New("a request in the middle of an authentication")
)

// Users is an immutable, comparable snapshot of the users that can authenticate.
type Users interface {
	// UserSince identifies the creation of a user: the value changes when the user is
	// recreated, and is 0 if the user does not exist.
	UserSince(user string) uint64
}

// EvictDeleted closes the connections of users that were deleted since they logged in.
func (s *Server) EvictDeleted(users Users) {
	deleted := s.slots.releaseDeleted(users.UserSince)
	for _, user := range slices.Sorted(maps.Keys(deleted)) {
		for _, p := range deleted[user] {
			p.counts.failed.Add(1)
			p.evict()
		}
		s.opts.Logger.Info("the user was deleted: closing the user's connections", "user", wire.Shorten(user), "connections", len(deleted[user]))
	}
}

// Authenticate runs a PLAIN login for a client at host that has no connection. exists reports
// whether the user has not been deleted since.
func (s *Server) Authenticate(ctx context.Context, user, password, host string) (exists func() bool, err error) {
	l := &login{srv: s, listener: &Listener{}, exchange: s.opts.SASL.BeginFrom(host, sasl.Plain), subnet: subnetOf(host)}
	caller := &Caller{Principal: anonymous, Host: host, Listener: "session"}
	_, _, err = l.step(ctx, []byte("\x00"+user+"\x00"+password), time.Now())
	if cause := inconclusive(ctx, err); cause != nil {
		return nil, cause
	}
	if err != nil {
		l.failed(ctx, caller, err)
		return nil, sasl.ErrInvalidCredentials
	}
	caller.Principal = l.principal()
	s.logLogin(caller, nil, "by", l.mechanism.String())
	return func() bool { return l.created != 0 && s.opts.Users().UserSince(user) == l.created }, nil
}

// SASLHandshake handles a SaslHandshake on the request's connection. The response lists
// the mechanisms even on success, because kafkajs looks for its own there.
func (r *Request) SASLHandshake(req *kmsg.SASLHandshakeRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
	resp.SupportedMechanisms = []string{}
	if r.login == nil {
		resp.ErrorCode = kerr.IllegalSaslState.Code
		return resp
	}
	for _, m := range r.login.listener.Mechanisms {
		resp.SupportedMechanisms = append(resp.SupportedMechanisms, m.String())
	}
	if err := r.login.handshake(req.Version, req.Mechanism, r.Caller.Host, time.Now()); err != nil {
		resp.ErrorCode = err.Code
	}
	return resp
}

// SASLAuthenticate handles a SaslAuthenticate on the request's connection. If the login
// fails, the server closes the connection after the response.
func (r *Request) SASLAuthenticate(ctx context.Context, req *kmsg.SASLAuthenticateRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	resp.SASLAuthBytes = []byte{}
	if r.login == nil || r.login.state != loginExchanging || r.login.raw {
		resp.ErrorCode, resp.ErrorMessage = kerr.IllegalSaslState.Code, new("SaslAuthenticate must follow a SaslHandshake, on a listener with SASL")
		r.last = r.login != nil
		return resp, nil
	}
	challenge, done, err := r.login.step(ctx, req.SASLAuthBytes, time.Now())
	if cause := inconclusive(ctx, err); cause != nil {
		return nil, cause
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new(r.login.failed(ctx, &r.Caller, err))
		r.last = true
		return resp, nil
	}
	resp.SASLAuthBytes = append(resp.SASLAuthBytes, challenge...)
	if done && req.Version >= 1 {
		resp.SessionLifetimeMillis = r.login.listener.Session.Milliseconds()
	}
	return resp, nil
}

// newLogin returns the login of a new connection, or nil if the listener has no SASL.
func (s *Server) newLogin(listener *Listener) *login {
	if len(listener.Mechanisms) == 0 {
		return nil
	}
	return &login{srv: s, listener: listener}
}

// check rejects a request if the client is not, or is no longer, authenticated.
func (l *login) check(key int16, now time.Time) error {
	if allowedBeforeAuth(key) {
		return nil
	}
	switch {
	case l.state != loginDone:
		return errAuthInProgress
	case !l.expires.IsZero() && now.After(l.expires):
		return errSessionExpired
	}
	if users := l.srv.opts.Users(); users != l.checked {
		if users.UserSince(l.user) != l.created {
			return fmt.Errorf("%w: %q", errUserDeleted, l.user)
		}
		l.checked = users
	}
	return nil
}

// handshake starts an exchange with the named mechanism.
func (l *login) handshake(version int16, name, host string, now time.Time) *kerr.Error {
	if l.state == loginExchanging || l.state == loginDone && (version == 0 || now.Sub(l.since) < minReauthInterval) {
		return kerr.IllegalSaslState // bare tokens cannot reauthenticate
	}
	m, err := sasl.ParseMechanism(name)
	if err != nil || !slices.Contains(l.listener.Mechanisms, m) || l.user != "" && m != l.mechanism {
		return kerr.UnsupportedSaslMechanism
	}
	l.state = loginExchanging
	l.raw = version == 0
	l.exchange = l.srv.opts.SASL.BeginFrom(host, m)
	l.subnet, l.before = subnetOf(host), nil
	return nil
}

// step processes a token and returns the challenge. done reports that the client is
// authenticated. An error must close the connection.
func (l *login) step(ctx context.Context, token []byte, now time.Time) (challenge []byte, done bool, err error) {
	if l.before == nil {
		if wait := l.srv.loginLimiter.wait(l.subnet, now); wait > 0 {
			sleep(wait, ctx.Done(), nil)
			if ctx.Err() != nil {
				return nil, false, context.Cause(ctx)
			}
		}
		l.before = l.srv.opts.Users()
	}
	challenge, err = l.exchange.Step(ctx, token)
	if err != nil || !l.exchange.Done() {
		return challenge, false, err
	}
	if l.user != "" && l.user != l.exchange.User() {
		return nil, false, fmt.Errorf("%w: user %q cannot become %q on one connection", sasl.ErrInvalidCredentials, l.user, l.exchange.User())
	}
	l.state, l.since = loginDone, now
	l.user, l.mechanism = l.exchange.User(), l.exchange.Mechanism()
	l.created = l.before.UserSince(l.user)
	l.exchange = nil
	l.before = nil
	l.checked = nil
	l.expires = time.Time{}
	if l.listener.Session > 0 {
		l.expires = now.Add(l.listener.Session)
	}
	return challenge, true, nil
}

// principal returns the authenticated user as User:name.
func (l *login) principal() string { return "User:" + l.user }

// failed logs a failed login, waits, and returns the message for the client. Neither the
// message nor the timing reveals whether the user exists: the delay counts from the start
// of the password check, whose duration depends on the user.
func (l *login) failed(ctx context.Context, caller *Caller, err error) string {
	user, m := l.exchange.User(), l.exchange.Mechanism()
	l.srv.logLogin(caller, err, "user", wire.Shorten(user), "by", m.String())
	l.srv.loginLimiter.failed(l.subnet, time.Now())
	sleep(failureDelay-time.Since(l.exchange.CheckedAt())%failureDelay, ctx.Done(), nil)
	if errors.Is(err, sasl.ErrMalformed) {
		return err.Error()
	}
	return "Authentication failed: invalid credentials for mechanism " + m.String()
}

// rawToken handles a bare token. A failure is reported by closing the connection.
func (w *worker) rawToken(ctx context.Context, token []byte) (*reply, error) {
	challenge, done, err := w.login.step(ctx, token, time.Now())
	if unanswered := inconclusive(ctx, err); unanswered != nil {
		return nil, unanswered
	}
	if err != nil {
		w.login.failed(ctx, w.caller.Load(), err)
		return nil, errRawAuthFailed
	}
	if done {
		w.loggedIn(w.caller.Load().ClientID)
	}
	if challenge == nil {
		challenge = []byte{}
	}
	return &reply{token: challenge}, nil
}

// inconclusive returns an error if the token was never checked, because of a disconnect, a
// timeout or overload. The client then gets no response, since it would take an error for a
// wrong password and not retry.
func inconclusive(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	switch {
	case errors.Is(err, sasl.ErrBusy):
		return err
	case cause == nil || !errors.Is(err, cause):
		return nil
	case cause == errAuthTimeout:
		return errPasswordUnchecked
	}
	return cause
}

var errPasswordUnchecked = errors.New("timed out before the password could be checked: many clients authenticate with PLAIN at once " +
	"(SCRAM leaves the work to them), or many logins from this address have failed")

var errRawAuthFailed = errors.New("authentication failed")

// loggedIn records a completed login; clientID is for the log.
func (w *worker) loggedIn(clientID string) {
	w.srv.slots.authenticate(w.slot, w.login.user, w.login.created)
	if w.caller.Load().Principal == w.login.principal() {
		return // reauthenticated
	}
	w.setPrincipal(w.login.principal())
	caller := *w.caller.Load()
	caller.ClientID = clientID
	w.srv.logLogin(&caller, nil, "by", w.login.mechanism.String())
}

// loginProgress is the login state that the reader needs after each frame.
type loginProgress struct{ authenticated, raw bool }

// allowedBeforeAuth reports whether an unauthenticated client may send key.
func allowedBeforeAuth(key int16) bool {
	return key == wire.KeyApiVersions || key == wire.KeySaslHandshake || key == wire.KeySaslAuthenticate
}
