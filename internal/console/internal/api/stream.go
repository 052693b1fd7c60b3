package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

const (
	// maxStreams bounds open streams. A browser tab holds one.
	maxStreams = 128
	// sendTimeout disconnects a client that has stopped reading.
	sendTimeout = 10 * time.Second
	// closeTimeout is how long such a client can delay a shutdown.
	closeTimeout = 2 * time.Second
)

// End is the data of a stream's last event. A Stream returns one to choose the reason.
type End struct {
	Reason string `json:"reason"`
	Detail string `json:"detail"`
}

func (e *End) Error() string { return e.Detail }

var (
	// ErrShutdown is the cause of a Stream's context when the console closes. The Stream can
	// still send its final state.
	ErrShutdown = &End{"shutdown", "Millrace has stopped"}
	errLogout   = &End{"logout", "the login has ended; log in again"}
)

// Stream is a response of server-sent events. It calls send, from one goroutine, until ctx ends
// or send fails. It must not use the context of its Request, which has ended.
type Stream func(ctx context.Context, send func(event string, v any) error) error

// Every calls f at once and then at each interval, until f fails or ctx ends.
func Every(ctx context.Context, interval time.Duration, f func() error) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for ctx.Err() == nil {
		if err := f(); err != nil && ctx.Err() == nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// Streams serves a bounded number of streams. An http.Server alone would cut a stream at its
// write timeout, and wait for it forever at shutdown. The zero value is ready.
type Streams struct {
	mu     sync.Mutex
	open   map[*openStream]struct{}
	closed bool
}

type openStream struct {
	cancel context.CancelCauseFunc
	done   chan struct{}
}

// Serve runs stream and then sends the event "end". It sends nothing else once loggedIn
// returns false.
func (s *Streams) Serve(w http.ResponseWriter, r *http.Request, stream Stream, loggedIn func() bool) {
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	o := &openStream{cancel, make(chan struct{})}
	if err := s.add(o); err != nil {
		Fail(w, err)
		return
	}
	defer s.remove(o)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would hold events back
	if r.Method == http.MethodHead {
		return
	}
	err := stream(ctx, func(event string, v any) error {
		if !loggedIn() {
			return errLogout
		}
		return writeEvent(w, event, v)
	})
	err = cmp.Or(context.Cause(ctx), err, errors.New("the stream has ended"))
	end, ok := errors.AsType[*End](err)
	if !ok {
		end = &End{"error", err.Error()}
	}
	_ = writeEvent(w, "end", end) // fails only if the caller has left
}

// Close ends all streams, waits for their last events and refuses new ones.
func (s *Streams) Close() {
	var ending []chan struct{}
	s.mu.Lock()
	s.closed = true
	for o := range s.open {
		o.cancel(ErrShutdown)
		ending = append(ending, o.done)
	}
	clear(s.open)
	s.mu.Unlock()
	timeout := time.After(closeTimeout)
	for _, done := range ending {
		select {
		case <-done:
		case <-timeout:
			return
		}
	}
}

func (s *Streams) add(o *openStream) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return Errorf(http.StatusServiceUnavailable, "Millrace is shutting down")
	case len(s.open) >= maxStreams:
		return Errorf(http.StatusTooManyRequests, "the limit of %d event streams is reached; close some console tabs", maxStreams)
	case s.open == nil:
		s.open = map[*openStream]struct{}{}
	}
	s.open[o] = struct{}{}
	return nil
}

func (s *Streams) remove(o *openStream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, o)
	close(o.done)
}

// writeEvent sends one event under its own deadline, in place of the server's.
func writeEvent(w http.ResponseWriter, event string, v any) error {
	data, err := json.Marshal(v) // has no line breaks
	if err != nil {
		return err
	}
	c := http.NewResponseController(w)
	_ = c.SetWriteDeadline(time.Now().Add(sendTimeout))
	defer c.SetWriteDeadline(time.Time{}) // HTTP/2 enforces it between writes too
	if _, err := fmt.Fprintf(w, "event: %s\ndata: %s\n\n", event, data); err != nil {
		return err
	}
	return c.Flush()
}
