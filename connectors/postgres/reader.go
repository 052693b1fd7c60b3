package postgres

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/wait"
)

// backoff paces new sessions during an outage.
var backoff = wait.Backoff{First: 100 * time.Millisecond, Max: 5 * time.Second}

// reader passes the stretches of its sessions to the engine. Its goroutine outlasts outages, so Read fails only
// for good.
type reader struct {
	sources  []*source
	separate bool      // see separateVersion
	until    *position // the pipeline's, if this is a replay
	stop     context.CancelFunc
	ended    chan struct{} // closed with the goroutine's end, after err is set
	err      error

	// Two stretches take turns: a session fills one while the engine has the other.
	filled chan *stretch
	free   chan *stretch

	sent      []position    // after the last stretch; the goroutine's
	committed atomic.Uint64 // the LSN that may be confirmed to the server
	connected atomic.Bool

	// These belong to the caller of Read.
	decoders []*decoder
	current  *stretch
	last     stretch // without its rows
	result   connectors.ChangefeedRead
	timer    *time.Timer
	warned   bool // of a replay's bad rows
}

// openChangefeed implements connectors.ChangefeedPlan.Open.
func openChangefeed(ctx context.Context, members []connectors.Member) (connectors.ChangefeedReader, error) {
	var sources []*source
	var positions []position
	for i, m := range members {
		at, err := decodePosition(m.Position)
		if err != nil {
			return nil, &connectors.MemberError{Member: i, Err: err}
		}
		s, ok := m.Source.(*source)
		if !ok {
			s = m.Source.(tableSource).source
		}
		sources, positions = append(sources, s), append(positions, at)
	}
	r, err := newReader(sources, positions, false)
	if err != nil {
		return nil, err
	}
	r.start(ctx)
	return r, nil
}

func newReader(sources []*source, at []position, separate bool) (*reader, error) {
	r := &reader{sources: sources, separate: separate, sent: at, timer: time.NewTimer(connectors.Linger),
		ended: make(chan struct{}), filled: make(chan *stretch), free: make(chan *stretch, 2)}
	for i, s := range sources {
		decoder, err := newDecoder(s.config, s.want, s.env.Record())
		if err != nil {
			return nil, err
		}
		r.decoders, r.last.chunks = append(r.decoders, decoder), append(r.last.chunks, chunk{next: at[i].encode()})
	}
	r.last.partial, r.last.clock = r.standing(at)
	r.committed.Store(uint64(lowestLSN(at)))
	for range cap(r.free) {
		r.free <- &stretch{chunks: make([]chunk, len(sources))}
	}
	return r, nil
}

func (r *reader) start(ctx context.Context) {
	ctx, r.stop = context.WithCancel(context.WithoutCancel(ctx))
	go r.run(ctx)
}

// Read implements connectors.ChangefeedReader.
func (r *reader) Read(ctx context.Context) (*connectors.ChangefeedRead, error) {
	if r.current != nil {
		r.free <- r.current
		r.current = nil
	}
	began := time.Now()
	r.timer.Reset(connectors.Linger)
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-r.ended:
		return nil, r.err
	case <-r.timer.C:
		if !r.connected.Load() {
			r.last.atEnd, r.last.keepsUp = false, false
		}
		return r.decode(&r.last, 0), nil
	case r.current = <-r.filled:
		return r.decode(r.current, time.Since(began)), nil
	}
}

func (r *reader) decode(s *stretch, waited time.Duration) *connectors.ChangefeedRead {
	r.last.progress = s.progress
	r.result = connectors.ChangefeedRead{Members: r.result.Members[:0], Partial: s.partial, Clock: s.clock}
	for i, d := range r.decoders {
		read := d.decode(&s.chunks[i])
		read.AtEnd, read.Loaded, read.Waited = s.atEnd || s.keepsUp && s.chunks[i].empty(), s.loaded, waited
		r.result.Members, r.last.chunks[i].next = append(r.result.Members, read), read.Next
		if r.until != nil && len(read.Errors) > 0 && !r.warned { // a replay writes no error rows
			r.warned = true
			warn(r.sources[i].env, "the rebuilt table will lack rows that do not fit the schema, the first because of %v", read.Errors[0].Err)
		}
	}
	return &r.result
}

// Original implements connectors.ChangefeedReader.
func (r *reader) Original(member, row int) []byte {
	return r.current.chunks[member].appendJSON(nil, r.decoders[member].kept[row])
}

// Committed implements connectors.ChangefeedReader.
func (r *reader) Committed(_ context.Context, positions [][]byte) (err error) {
	at := make([]position, len(positions))
	for i, data := range positions {
		if at[i], err = decodePosition(data); err != nil {
			return err
		}
	}
	r.committed.Store(max(r.committed.Load(), uint64(lowestLSN(at))))
	return nil
}

// Close implements connectors.ChangefeedReader.
func (r *reader) Close() error {
	r.stop()
	<-r.ended
	return nil
}

// run runs sessions until one fails for another reason than an outage.
func (r *reader) run(ctx context.Context) {
	defer close(r.ended)
	var from lsn
	for n := 0; ; n++ {
		s := newSession(r.sources, r.sent, r.separate)
		s.reader, s.cursor, from = r, from, 0
		if r.err = s.run(ctx); r.connected.Swap(false) {
			n = 0
		}
		if errors.Is(r.err, errPublicationDue) {
			from = s.cursor
			continue
		}
		if ctx.Err() != nil || !errors.Is(r.err, connectors.ErrTransient) {
			return
		}
		s.reportOutage(r.err)
		if wait.For(ctx, backoff.Delay(n)) != nil {
			return
		}
	}
}

// standing returns ChangefeedRead's Partial and Clock at the members' positions.
func (r *reader) standing(at []position) (partial bool, clock int64) {
	lowest, stampOpen := lowestLSN(at), false
	for i := range at {
		p := &at[i]
		pending := !p.started() || p.Snapshot
		partial = partial || pending || p.reach() > lowest
		clock, stampOpen = max(clock, p.Time), stampOpen || pending && r.sources[i].mode == asTable
	}
	within := slices.ContainsFunc(at, func(p position) bool { return p.Commit != 0 })
	if !within && !stampOpen {
		clock++
	}
	return within || partial && !r.separate && r.until == nil, clock
}

// singleReader is the connectors.Reader of a changefeed of one.
type singleReader struct{ *reader }

// Read implements connectors.Reader.
func (r singleReader) Read(ctx context.Context) (*connectors.Read, error) {
	all, err := r.reader.Read(ctx)
	if err != nil {
		return nil, err
	}
	all.Members[0].Partial = all.Partial && r.connected.Load() // the epoch must not wait through an outage
	return all.Members[0], nil
}

// Original implements connectors.OriginalReader.
func (r singleReader) Original(row int) []byte { return r.reader.Original(0, row) }

// Committed implements connectors.Reader.
func (r singleReader) Committed(ctx context.Context, pos []byte) error {
	return r.reader.Committed(ctx, [][]byte{pos})
}

var _ connectors.OriginalReader = singleReader{}
