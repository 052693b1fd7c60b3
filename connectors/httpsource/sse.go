package httpsource

import (
	"bufio"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/relay"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

const eventStream = "text/event-stream"

// The pause before a reconnect, unless the stream sets another, and the least that it can set.
const (
	defaultRetry = time.Second
	minRetry     = 10 * time.Millisecond
)

var idPart, eventPart = []byte("id"), []byte("event")

// errNoMoreEvents is the answer 204, by which a server tells clients not to reconnect.
var errNoMoreEvents = errors.New("the server has no more events")

// errSilent ends a connection. That is no outage yet: the stream may have nothing to send.
var errSilent = errors.New("the server has sent nothing")

//go:embed sse.md
var sseDoc string

var sseSpec = &connectors.SourceSpec{
	Name:    "sse",
	Summary: "Follows a stream of server-sent events.",
	Doc:     sseDoc,
	Fields: slices.Concat(remoteFields, []spec.Field{
		{Name: "events", Type: spec.Names, Example: "[add, update]", Doc: "the types of the events that are rows; all if omitted. An event without a type is a `message`"},
		{Name: "timeout", Type: spec.Duration, Default: "1m", Min: "100ms", Doc: "how long the server may send nothing, not even a comment, before the source reconnects"},
	}, connectors.IntakeFields),
	FormatKinds: codec.Messages,
	Default:     "json",
	Record: []connectors.Part{topic.ReceivedPart,
		{Name: string(idPart), Type: columnar.Type{Kind: columnar.String, Nullable: true}, Doc: "the event's ID, or the last one before it; null if there was none"},
		{Name: string(eventPart), Type: columnar.Type{Kind: columnar.String}, Doc: "the event's type"},
	},
	Example: `edits:
  sse: http://127.0.0.1:8080/stream
  schema: {title: string}`,
	Plan: planSSE,
}

// feed is a validated sse source.
type feed struct {
	remote
	kinds   []string // nil: all
	timeout time.Duration
}

func planSSE(in connectors.SourceInput) (_ *connectors.SourcePlan, err error) {
	f := &feed{timeout: in.Config.Get("timeout").Duration}
	if f.remote, err = planRemote(in.Config); err != nil {
		return nil, err
	}
	for _, kind := range in.Config.Get("events").Names {
		f.kinds = append(f.kinds, kind.Text)
	}
	return topic.PlanIntake(in, connectors.SourcePlan{
		Intake: &connectors.IntakePlan{Receive: f.receive}, Check: f.check,
		Condition: "if events have IDs and the server resumes after Last-Event-ID",
	})
}

func (f *feed) check(ctx context.Context, env connectors.Env) error {
	s, err := f.open(env)
	if err != nil {
		return err
	}
	defer s.close()
	stream, err := f.connect(ctx, s, nil)
	if err == nil {
		stream.close()
	}
	if errors.Is(err, errNoMoreEvents) {
		return nil
	}
	return err
}

// receive implements connectors.IntakePlan.Receive. The cursor is the last event's ID.
func (f *feed) receive(ctx context.Context, env connectors.Env, to connectors.Intake) error {
	s, err := f.open(env)
	if err != nil {
		return err
	}
	defer s.close()
	noIDs := false
	l := &listener{feed: f, to: to, retry: defaultRetry, warnOfGaps: sync.OnceFunc(func() {
		noIDs = true
		loggerOf(env).Warn("the events have no IDs, so those that are sent while the source reconnects are lost")
	})}
	for {
		stream, err := f.connect(ctx, s, to.Cursor())
		switch {
		case errors.Is(err, errNoMoreEvents):
			s.succeeded()
			loggerOf(env).Warn("the server answers 204 No Content, so the source does not connect again in this run")
			return nil
		case err != nil:
			err = s.failed(ctx, err)
		default:
			s.succeeded()
			if noIDs {
				env.Lose("reconnected", 0, "it has reconnected, and cannot ask for the events since then; make the server send IDs")
			}
			err = l.follow(ctx, s, stream)
		}
		if err != nil {
			return err
		}
	}
}

// stream is the body of a response. It ends once a Read has waited for too long.
type stream struct {
	body    io.ReadCloser
	cancel  context.CancelCauseFunc
	timeout time.Duration
	silence *time.Timer
}

func (s *stream) Read(p []byte) (int, error) {
	s.silence.Reset(s.timeout)
	defer s.silence.Stop()
	return s.body.Read(p)
}

func (s *stream) interrupt() { s.cancel(nil) }

func (s *stream) close() {
	s.interrupt()
	_ = s.body.Close()
}

// connect requests the events after lastID.
func (f *feed) connect(ctx context.Context, s *session, lastID []byte) (*stream, error) {
	header := http.Header{"Accept": {eventStream}, "Cache-Control": {"no-cache"}}
	if len(lastID) > 0 {
		header.Set("Last-Event-ID", string(lastID))
	}
	ctx, cancel := context.WithCancelCause(ctx)
	silence := time.AfterFunc(f.timeout, func() { cancel(fmt.Errorf("%w for %v", errSilent, f.timeout)) })
	defer silence.Stop()
	response, err := s.get(ctx, f.url(), header)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	opened := &stream{response.Body, cancel, f.timeout, silence}
	switch kind, _, _ := mime.ParseMediaType(response.Header.Get("Content-Type")); {
	case response.StatusCode == http.StatusNoContent:
		err = errNoMoreEvents
	case kind != eventStream:
		err = &connectors.SetupError{Problem: fmt.Sprintf("the server sends %q, not %s", kind, eventStream), Fix: "check `url`, or read it with http_poll"}
	default:
		return opened, nil
	}
	opened.close()
	return nil, err
}

// listener appends the events of a feed's connections.
type listener struct {
	*feed
	to         connectors.Intake
	retry      time.Duration
	warnOfGaps func()

	records []connectors.IntakeRecord
	parts   []connectors.IntakePart
}

// follow stores a stream's events, and returns nil when it is time to reconnect.
func (l *listener) follow(ctx context.Context, s *session, from *stream) error {
	defer from.close()
	events := &eventReader{in: bufio.NewReaderSize(from, 64<<10), maxData: maxMessageBytes, id: l.to.Cursor(), retry: l.retry}
	var unstored error
	ended := relay.Run(ctx, func() (event, int, error) {
		e, err := events.next()
		return e, len(e.data) + len(e.id) + len(e.kind), err
	}, from.interrupt, func(batch []event) error {
		unstored = l.store(ctx, batch)
		return unstored
	})
	if unstored != nil {
		return unstored
	}
	if !errors.Is(ended, io.EOF) && !errors.Is(ended, errSilent) && ctx.Err() == nil {
		s.health.Outage(netconf.Failure(ended))
	}
	l.retry = events.retry
	return wait.For(ctx, min(max(l.retry, minRetry), netconf.MaxRetryAfter))
}

func (l *listener) store(ctx context.Context, batch []event) error {
	l.records, l.parts = l.records[:0], l.parts[:0]
	for _, e := range batch {
		if e.data == nil || l.kinds != nil && !slices.Contains(l.kinds, string(e.kind)) {
			continue
		}
		first := len(l.parts)
		l.parts = append(l.parts, connectors.IntakePart{Name: eventPart, Value: e.kind})
		if len(e.id) > 0 {
			l.parts = append(l.parts, connectors.IntakePart{Name: idPart, Value: e.id})
		} else {
			l.warnOfGaps()
		}
		l.records = append(l.records, connectors.IntakeRecord{Value: e.data, Parts: l.parts[first:], Fault: e.fault})
	}
	return l.to.Append(ctx, l.records, batch[len(batch)-1].id)
}
