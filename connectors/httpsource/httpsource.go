// Package httpsource implements the sources that speak HTTP: `http_server` takes requests, `sse` follows
// a stream of server-sent events, and `http_poll` fetches a URL again and again.
//
// None of them can seek, so they append to an intake; see connectors.IntakePlan. The exception is a
// polled table, which each poll reads whole.
package httpsource

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/naming"
)

func init() {
	connectors.RegisterSource(naming.Builtin(serverSpec))
	connectors.RegisterSource(naming.Builtin(sseSpec))
	connectors.RegisterSource(naming.Builtin(pollSpec))
}

// maxMessageBytes limits a request and an event, which must fit one batch of the intake.
const maxMessageBytes = 8 << 20
