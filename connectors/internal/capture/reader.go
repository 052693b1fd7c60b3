package capture

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/wait"
)

// Backoff paces new sessions during an outage.
var Backoff = wait.Backoff{First: 100 * time.Millisecond, Max: 5 * time.Second}

// Member is a source that a Reader reads.
type Member struct {
	*Declaration
	Env      connectors.Env
	Want     []string // as in connectors.SourcePlan.New
	Position []byte
}

// Progress is a reader's state after a stretch, as connectors.ChangefeedRead and connectors.Read describe it.
type Progress struct {
	Partial bool
	Clock   int64
	// Resumable marks rows of a snapshot that an interruption does not set back. Send then waits only for a while.
	Resumable bool

	atEnd, loaded bool
	keepsUp       bool  // a member without rows is at its end, however busy the others are
	answered      int64 // the last call of FindEnds whose end it has passed
}

// stretch is a part of a changefeed, with a chunk for each member.
type stretch struct {
	Progress
	chunks []Chunk
}

// Reader is a connectors.ChangefeedReader that passes on what its sessions send. Its goroutine outlasts outages, so
// Read fails only for good.
type Reader struct {
	// Replay and Commit are set before Start.
	Replay bool                           // the engine drops its error rows
	Commit func(positions [][]byte) error // if set, Committed calls it

	members   []Member
	stop      context.CancelFunc
	ended     chan struct{} // closed with the goroutine's end, after err is set
	err       error
	connected atomic.Bool
	requests  atomic.Int64 // counts the calls of FindEnds

	// Two stretches take turns. The channel has no buffer, so once Read has taken one, the engine is done with the other.
	filled        chan *stretch
	filling, sent *stretch
	reading       chan struct{} // takes a value only while Read waits
	pauseLimit    time.Duration

	// These belong to the caller of Read.
	decoders []*decoder
	current  *stretch
	last     stretch // without its rows
	result   connectors.ChangefeedRead
	timer    *time.Timer
	warned   bool // of a replay's bad rows
}

// NewReader returns a reader at the members' positions.
func NewReader(d *Dialect, members []Member, at Progress) (*Reader, error) {
	empty := func() stretch { return stretch{at, make([]Chunk, len(members))} }
	r := &Reader{members: members, timer: time.NewTimer(connectors.Linger), ended: make(chan struct{}),
		filled: make(chan *stretch), filling: new(empty()), sent: new(empty()), last: empty(),
		reading: make(chan struct{}), pauseLimit: firstPauseLimit}
	for i, m := range members {
		decoder, err := newDecoder(d, m)
		if err != nil {
			return nil, err
		}
		r.decoders, r.last.chunks[i].Next = append(r.decoders, decoder), m.Position
	}
	return r, nil
}

// Start runs sessions until one fails for another reason than an outage, or the reader is closed. A session
// calls Begin, and then fills and sends chunks. If it returns nil, the next follows at once.
func (r *Reader) Start(ctx context.Context, session func(context.Context) error) {
	ctx, r.stop = context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer close(r.ended)
		r.err = r.run(ctx, session)
	}()
}

func (r *Reader) run(ctx context.Context, session func(context.Context) error) error {
	var began time.Time // of the failures
	for n := 0; ; n++ {
		err := session(ctx)
		if r.connected.Swap(false) {
			n = 0
		}
		if n == 0 {
			began = time.Now()
		}
		if time.Since(began) < migrationPause && r.midMigration(err) {
			err = connectors.Transient(err)
		}
		if err == nil {
			continue
		}
		if errors.Is(err, ErrInterrupted) {
			select {
			case r.reading <- struct{}{}:
				continue
			case <-ctx.Done():
			}
		}
		if ctx.Err() != nil || !errors.Is(err, connectors.ErrTransient) {
			return err
		}
		r.reportOutage(err)
		if wait.For(ctx, Backoff.Delay(n)) != nil {
			return err
		}
	}
}

func (r *Reader) reportOutage(err error) {
	for _, m := range r.members {
		m.Env.Health().Outage(err)
	}
}

// Begin ends the outage, and gives each member an empty chunk for its columns.
func (r *Reader) Begin(columns [][]Column) {
	for i := range columns {
		r.Chunk(i).reset(columns[i])
	}
	r.connected.Store(true)
	r.reportOutage(nil)
}

// Chunk returns the chunk that a member fills until the next Send.
func (r *Reader) Chunk(member int) *Chunk { return &r.filling.chunks[member] }

// Send passes the chunks to Read, unless ctx ends first. Each needs its Next.
func (r *Reader) Send(ctx context.Context, p Progress) error {
	r.filling.Progress = p
	var paused <-chan time.Time
	if p.Resumable {
		paused = time.After(r.pauseLimit)
	}
	select {
	case r.filled <- r.filling:
	case <-paused:
		r.pauseLimit *= 2
		return errPaused
	case <-ctx.Done():
		return ctx.Err()
	}
	r.filling, r.sent = r.sent, r.filling
	for i := range r.members {
		r.Chunk(i).reset(r.sent.chunks[i].columns)
	}
	return nil
}

// Partial tells a session whether the rows so far end in a state that the database never had.
func (r *Reader) Partial() bool { return r.sent.Partial }

// Read implements connectors.ChangefeedReader.
func (r *Reader) Read(ctx context.Context) (*connectors.ChangefeedRead, error) {
	began := time.Now()
	r.timer.Reset(connectors.Linger)
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-r.ended:
		return nil, r.err
	case s := <-r.filled:
		return r.decode(s, time.Since(began)), nil
	case <-r.timer.C:
	case <-r.reading:
	}
	if !r.connected.Load() {
		r.last.atEnd, r.last.keepsUp = false, false
	}
	return r.decode(&r.last, 0), nil
}

func (r *Reader) decode(s *stretch, waited time.Duration) *connectors.ChangefeedRead {
	r.current, r.last.Progress = s, s.Progress
	r.result = connectors.ChangefeedRead{Members: r.result.Members[:0], Partial: s.Partial, Clock: s.Clock}
	for i, d := range r.decoders {
		read := d.decode(&s.chunks[i])
		read.AtEnd = s.atEnd || s.keepsUp && s.chunks[i].Empty()
		read.Loaded = s.loaded
		read.Waited = waited
		r.result.Members, r.last.chunks[i].Next = append(r.result.Members, read), read.Next
		if r.Replay && len(read.Errors) > 0 && !r.warned {
			r.warned = true
			Warn(r.members[i].Env, "the rebuilt table will lack rows that do not fit the schema, the first because of %v", read.Errors[0].Err)
		}
	}
	return &r.result
}

// FindEnds implements connector.EndFinder. It leaves the query to the session, which has the connections.
func (r *Reader) FindEnds(context.Context, []connectors.Split) (connector.Reached, error) {
	request := r.requests.Add(1)
	return func(connectors.Split, []byte) bool { return r.last.answered >= request }, nil
}

// Notes returns those of a member in the last Read. They are zero unless a session has sent that stretch.
func (r *Reader) Notes(member int) Notes { return r.current.chunks[member].Notes }

// Original implements connectors.ChangefeedReader.
func (r *Reader) Original(member, row int) []byte {
	d := r.decoders[member]
	return r.current.chunks[member].appendJSON(nil, d.kept[row], d.dialect)
}

// Committed implements connectors.ChangefeedReader.
func (r *Reader) Committed(_ context.Context, positions [][]byte) error {
	if r.Commit == nil {
		return nil
	}
	return r.Commit(positions)
}

// Close implements connectors.ChangefeedReader.
func (r *Reader) Close() error {
	r.stop()
	<-r.ended
	return nil
}

// Single is the connectors.Reader of a changefeed of one.
type Single struct{ *Reader }

// Read implements connectors.Reader.
func (r Single) Read(ctx context.Context) (*connectors.Read, error) {
	all, err := r.Reader.Read(ctx)
	if err != nil {
		return nil, err
	}
	all.Members[0].Partial = all.Partial && r.connected.Load() // the epoch must not wait through an outage
	return all.Members[0], nil
}

// Original implements connector.OriginalReader.
func (r Single) Original(row int) []byte { return r.Reader.Original(0, row) }

// Committed implements connectors.Reader.
func (r Single) Committed(ctx context.Context, pos []byte) error {
	return r.Reader.Committed(ctx, [][]byte{pos})
}

var (
	_ connector.OriginalReader = Single{}
	_ connector.EndFinder      = (*Reader)(nil)
)
