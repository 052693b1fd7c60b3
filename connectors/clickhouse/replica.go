package clickhouse

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"strings"
)

// upToDate returns a client whose next statement sees every insert into a table so far. A request can reach a replica
// that lacks the last ones, and a deletion that is derived from its rows would then miss some for good.
func (c *client) upToDate(ctx context.Context, t *table) (*client, error) {
	switch {
	case strings.HasPrefix(t.Engine, "Shared"):
		return c.with(url.Values{"select_sequential_consistency": {"1"}}), nil
	case !strings.HasPrefix(t.Engine, "Replicated"):
		return c, nil
	}
	// That setting covers only quorum inserts here. A session exists on one server, so the statement fails on any other.
	session := []string{rand.Text()}
	_, err := query[struct{}](ctx, c.with(url.Values{"session_id": session}), "SYSTEM SYNC REPLICA "+t.name().SQL()+" LIGHTWEIGHT")
	if denied := exceptionOf(err, codeDenied); denied != nil {
		return nil, fault(fmt.Sprintf("grant SYSTEM SYNC REPLICA on %s to the user in the url", t.name()), "%s", denied.Problem)
	}
	return c.with(url.Values{"session_id": session, "session_check": {"1"}}), err
}

// with returns a client that adds parameters to each request.
func (c *client) with(parameters url.Values) *client {
	return &client{c.server, c.http, parameters}
}

// runOn runs a statement that reads the rows of a table.
func (cs *copies) runOn(ctx context.Context, t *table, statement string) error {
	c, err := cs.client.upToDate(ctx, t)
	if err == nil {
		_, err = query[struct{}](ctx, c, statement)
	}
	return err
}
