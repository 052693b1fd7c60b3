package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/millrace/millrace/internal/console/internal/access"
	"github.com/millrace/millrace/internal/console/internal/api"
)

// maxLoginBytes bounds what an unauthenticated caller can make the console read.
const maxLoginBytes = 16 << 10

// session tells a page who its visitor is, or how to log in.
type session struct {
	Login         string `json:"login"`
	CanLogIn      bool   `json:"can_log_in"`
	Authenticated bool   `json:"authenticated"`
	Principal     string `json:"principal,omitempty"`
	Version       string `json:"version"`
	Command       string `json:"command"`
	Queries       bool   `json:"queries"`
	// Time is the clock by which a caller sets api.DeadlineHeader.
	Time time.Time `json:"time"`
}

// getSession succeeds without a login too, because browsers log every 401 as an error.
func (c *Console) getSession(w http.ResponseWriter, r *http.Request, l *gatedLog) {
	caller, err := l.gate.Identify(r)
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Status == http.StatusUnauthorized {
		err = nil
	}
	api.Respond(w, c.describeSession(r, l, caller), err)
}

func (c *Console) logIn(w http.ResponseWriter, r *http.Request, l *gatedLog) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	r = r.WithContext(ctx)
	r.Body = http.MaxBytesReader(w, r.Body, maxLoginBytes)
	var with access.Credentials
	if err := (&api.Request{Request: r}).Decode(&with); err != nil {
		api.Fail(w, err)
		return
	}
	caller, err := l.gate.Login(w, r, with)
	if err != nil {
		l.refuse(w, r, err)
		return
	}
	api.Respond(w, c.describeSession(r, l, caller), nil)
}

func logOut(w http.ResponseWriter, r *http.Request, l *gatedLog) {
	l.gate.Logout(w, r)
	w.WriteHeader(http.StatusNoContent)
}

// describeSession takes the zero Caller for a visitor who is not logged in.
func (c *Console) describeSession(r *http.Request, l *gatedLog, caller access.Caller) session {
	command := cmp.Or(c.options.Command, "run")
	if c.embedded() { // the pages treat it alike
		command = "run"
	}
	return session{
		Login: l.gate.Method(r), CanLogIn: l.Authenticate != nil, Authenticated: caller.Valid != nil, Principal: caller.Principal,
		Version: c.options.Version, Command: command, Queries: c.queries.Runner != nil, Time: time.Now().UTC().Truncate(time.Millisecond),
	}
}

// refuse responds to a failed authentication.
func (l *gatedLog) refuse(w http.ResponseWriter, r *http.Request, err error) {
	w.Header().Set("WWW-Authenticate", l.gate.Challenge(r))
	api.Fail(w, err)
}
