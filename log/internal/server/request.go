package server

import (
	"cmp"
	"context"
	"fmt"
	"runtime/debug"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/quota"
	"github.com/millrace/millrace/log/internal/wire"
)

// Handler defines the APIs of a Server. It must be safe for concurrent use.
type Handler interface {
	// API describes how a key is served now; known is false for an unknown key.
	API(key int16) (api API, known bool)
	// NewCall returns the Call that handles r.
	NewCall(r *Request) Call
}

// Call handles one request. The server calls its methods in this order, one at a time.
// An error or a panic closes the connection and skips to Release.
type Call interface {
	// Handle applies the request. The connection's next request waits until it returns.
	Handle(ctx context.Context) error
	// Pending reports whether Response may block.
	Pending() bool
	// Response waits for the response, or returns nil if there is none. It is called once
	// the connection's earlier responses are written, and must return when ctx ends.
	Response(ctx context.Context) kmsg.Response
	// Release frees the response's buffers. In process it comes after Observe.
	Release()
	// Observe records a completed request. bytesOut is the response's size on the wire.
	Observe(resp kmsg.Response, bytesOut int)
}

// API describes an API key to the server, which needs it before it reads a request.
type API struct {
	MinVersion, MaxVersion int16
	// Bulk requests may be as large as Limits.ProduceBytes. Their Handle must return
	// promptly, because the server reads ahead of it.
	Bulk bool
	// KeepsFrame is set if decoded requests alias the frame.
	KeepsFrame bool
	// ElementBytes bounds what the handler and the response allocate per element of the
	// request's top-level arrays, InnerBytes per element of nested arrays. 0 means 1 KiB.
	ElementBytes, InnerBytes int64
}

// defaultElementBytes covers a name, a few numbers, their encoding and handler state.
const defaultElementBytes = 1 << 10

func (a API) serves(version int16) bool { return a.MinVersion <= version && version <= a.MaxVersion }

// Cost returns the memory that a request needs besides its frame, from decoding until
// its response is written.
func (a API) Cost(w wire.Weight) int64 {
	return w.Cost + w.Elements*cmp.Or(a.ElementBytes, defaultElementBytes) + w.Inner*cmp.Or(a.InnerBytes, defaultElementBytes)
}

// Caller identifies the sender of a request, remote or in-process.
type Caller struct {
	// ClientID comes from the request header and is not authenticated.
	ClientID string
	// Principal is the authenticated identity, as User:name.
	Principal string
	// Host is the caller's address, which ACLs can match.
	Host string
	// Listener names the listener that accepted the connection.
	Listener string
	// Advertised is this node's address for the caller; see Listener.Advertised.
	Advertised Endpoint
}

// QuotaClient returns the identity under which the caller's quotas are tracked.
func (c *Caller) QuotaClient() quota.Client {
	return quota.NewClient(strings.TrimPrefix(c.Principal, "User:"), c.ClientID, c.Host)
}

// Request is a request in flight. It belongs to one goroutine at a time.
type Request struct {
	Caller Caller
	// Body is nil for an ApiVersions request too new to decode. Its byte fields are valid
	// until Handle returns; for an unauthenticated client Body itself is then dropped.
	Body      kmsg.Request
	InProcess bool      // from Do: the caller keeps the response's bytes
	ZeroCopy  bool      // the connection sends Streams without copying them
	Connected time.Time // when the connection was accepted; zero in process
	Received  time.Time // when the last byte was read
	Size      int       // on the wire
	// Connection ends once the connection handles no more requests. It is nil in process.
	Connection context.Context

	// Set by the handler.
	Throttle time.Duration // delays the client's next request
	Streams  wire.Streams

	call     Call
	login    *login // nil without SASL
	reserved []Reservation
	last     bool // close the connection after the response
}

// Hold keeps a reservation until the response is written.
func (r *Request) Hold(memory Reservation) { r.reserved = append(r.reserved, memory) }

// Release frees the request's buffers and reservations. The server calls it.
func (r *Request) Release() {
	if r.call != nil {
		r.call.Release()
	}
	for i := range r.reserved {
		r.reserved[i].Release()
	}
	r.reserved = nil
}

func (r *Request) handle(ctx context.Context, h Handler) (err error) {
	defer recoverTo(&err)
	r.call = h.NewCall(r)
	return r.call.Handle(ctx)
}

func (r *Request) response(ctx context.Context) (resp kmsg.Response, err error) {
	defer recoverTo(&err)
	return r.call.Response(ctx), nil
}

// startTransfers registers a response of size bytes with every budget of which it holds
// more than privateBytes. The caller must finish the transfers.
func (r *Request) startTransfers(size int64, evict func()) (transfers []*transfer) {
	for _, held := range r.reserved {
		if held.size > privateBytes {
			transfers = append(transfers, held.from.start(client{r.Caller.Principal, r.Caller.Host, r.Caller.ClientID}, size, held.size, 0, evict))
		}
	}
	return transfers
}

// panicError is a recovered panic of a handler.
type panicError struct {
	value any
	stack []byte
}

func (p *panicError) Error() string { return fmt.Sprintf("handler panicked: %v", p.value) }

func recoverTo(err *error) {
	if p := recover(); p != nil {
		*err = &panicError{p, debug.Stack()}
	}
}
