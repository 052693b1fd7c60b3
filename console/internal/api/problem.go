package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/client"
)

// Problem is an error response (RFC 9457).
type Problem struct {
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
	// Position is set for an error in an expression.
	Position *Position `json:"position,omitempty"`
}

// Position is the runes [From, To) of a text.
type Position struct {
	From int `json:"from"`
	To   int `json:"to"`
}

func (p *Problem) Error() string { return p.Detail }

// Errorf returns a *Problem. Its text is one sentence for the user.
func Errorf(status int, format string, args ...any) error {
	return &Problem{Title: http.StatusText(status), Status: status, Detail: fmt.Sprintf(format, args...)}
}

// Fail responds with err. An error that is no Problem is taken to come from the log.
func Fail(w http.ResponseWriter, err error) {
	p, ok := errors.AsType[*Problem](err)
	if !ok {
		status := statusOf(err)
		p = &Problem{Title: http.StatusText(status), Status: status, Detail: err.Error()}
		if status == http.StatusGatewayTimeout {
			p.Detail = "the log did not answer in time; check that its nodes are up (" + p.Detail + ")"
		}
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
