package api

import (
	"context"
	"net/http"
	"time"
)

// DeadlineHeader holds the time, by the server's clock, after which the caller no longer wants a request served.
// Closing the connection is not enough: a frozen process finds the request in its socket when it wakes.
const DeadlineHeader = "Millrace-Deadline"

// WithDeadline returns the context of a request, which ends after limit or at the caller's deadline.
func WithDeadline(r *http.Request, limit time.Duration) (context.Context, context.CancelFunc, error) {
	if text := r.Header.Get(DeadlineHeader); text != "" {
		deadline, err := time.Parse(time.RFC3339, text)
		if err != nil {
			return nil, nil, Errorf(http.StatusBadRequest, "the header %s is %.40q: use an RFC 3339 time", DeadlineHeader, text)
		}
		if limit = min(limit, time.Until(deadline)); limit <= 0 {
			return nil, nil, Codef(http.StatusGatewayTimeout, "expired", "the request arrived after its deadline, so nothing was changed; try again")
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), limit)
	return ctx, cancel, nil
}
