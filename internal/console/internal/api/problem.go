package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/client"
)

// Problem is an error response (RFC 9457).
type Problem struct {
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
	// Position is set for an error in an expression.
	Position *Position `json:"position,omitempty"`
	// Parameter is the parameter of a query that is at fault.
	Parameter string `json:"parameter,omitempty"`
	// Code tells programs which of several problems with this status it is.
	Code string `json:"code,omitempty"`
	// Epoch is the committed epoch in which a key has no rows.
	Epoch *uint64 `json:"epoch,omitempty"`
	// Worker can answer in place of this process.
	Worker *Worker `json:"worker,omitempty"`
	// Location is the target of a redirect.
	Location string `json:"-"`
}

// Worker is a worker of a pipeline, as the log knows it.
type Worker struct {
	Name    string `json:"name"`
	Host    string `json:"host,omitempty"`
	Shard   *int   `json:"shard,omitempty"`
	Console string `json:"console,omitempty"`
}

// Position is the runes [From, To) of a text.
type Position struct {
	From int `json:"from"`
	To   int `json:"to"`
}

func (p *Problem) Error() string { return p.Detail }

// Errorf returns a *Problem. Its text is one sentence for the user.
func Errorf(status int, format string, args ...any) error {
	return Codef(status, "", format, args...)
}

// Codef is Errorf for a problem with a code.
func Codef(status int, code, format string, args ...any) *Problem {
	return &Problem{Title: http.StatusText(status), Status: status, Code: code, Detail: fmt.Sprintf(format, args...)}
}

// Fail responds with err. An error that is no Problem is taken to come from the log.
func Fail(w http.ResponseWriter, err error) {
	p, ok := errors.AsType[*Problem](err)
	if !ok {
		p = Codef(statusOf(err), "", "%s", err)
		if p.Status == http.StatusGatewayTimeout {
			p.Detail = "the log did not answer in time; check that its nodes are up (" + p.Detail + ")"
		}
	}
	if p.Status == http.StatusTooManyRequests || p.Status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	if p.Location != "" {
		w.Header().Set("Location", p.Location)
	}
	writeJSON(w, p.Status, "application/problem+json", p)
}

func statusOf(err error) int {
	code, _ := errors.AsType[*kerr.Error](err)
	switch code {
	case kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed:
		return http.StatusForbidden
	case kerr.UnknownTopicOrPartition, kerr.GroupIDNotFound:
		return http.StatusNotFound
	}
	switch {
	case errors.Is(err, client.ErrNotAuthorized):
		return http.StatusForbidden
	case errors.Is(err, client.ErrUnknownTopic):
		return http.StatusNotFound
	case errors.Is(err, context.DeadlineExceeded):
		return http.StatusGatewayTimeout
	}
	return http.StatusBadGateway
}
