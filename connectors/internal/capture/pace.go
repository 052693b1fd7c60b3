package capture

import (
	"time"

	"github.com/millrace/millrace/connectors"
)

const (
	// QuietAfter bounds the delay of a change in its chunk.
	QuietAfter = 10 * time.Millisecond
	// WatchEvery is how often a session verifies the server.
	WatchEvery = 2 * time.Second
	// idleEvery is how often the position moves without rows. The server's log also grows through other tables.
	idleEvery = 10 * time.Second
	// maxDelay is how long a stream that keeps up may take to reach a new end of the server's log.
	maxDelay = time.Second
)

// Pace decides when a session sends the changes that it has collected.
type Pace struct {
	hasRows, full bool
	state, sent   Progress
	sentAt        time.Time
	caughtUpAt    time.Time // when a stretch last ended at the head
	request       int64     // the last call of Reader.FindEnds that the session has taken up
	requestedAt   time.Time
}

// Stand is how far a stream is between two transactions.
type Stand struct {
	Loaded bool // it has passed what the server's log held when it began
	AtHead bool // it has passed the log's end, as last seen
	Moved  bool // since it last sent
	Whole  bool // what it last sent was Partial, and a stretch that ends here would not be
	// AtRequested is set if it has passed the end that the session looked up after TakeRequest.
	AtRequested bool
}

// BeginTransaction notes that the stream is no longer at its end.
func (p *Pace) BeginTransaction() { p.state.atEnd = false }

// Grown notes that a chunk may have got a change.
func (p *Pace) Grown(c *Chunk) { p.hasRows, p.full = p.hasRows || !c.Empty(), p.full || c.exceeds(1) }

// HasRows reports whether any chunk has a change.
func (p *Pace) HasRows() bool { return p.hasRows }

// Wait returns how long the stream may wait for the server before it asks Due again.
func (p *Pace) Wait() time.Duration {
	if p.hasRows || p.Requested() {
		return QuietAfter
	}
	return connectors.Linger
}

// TakeRequest reports whether the session must look up the end of the server's log now, for Reader.FindEnds.
func (p *Pace) TakeRequest(r *Reader) bool {
	latest := r.requests.Load()
	if p.state.answered < p.request || latest == p.request {
		return false
	}
	p.request, p.requestedAt = latest, time.Now()
	return true
}

// Requested reports whether Reader.FindEnds was called recently, so that a further call is likely.
func (p *Pace) Requested() bool { return time.Since(p.requestedAt) < idleEvery }

// Due reports whether there is a reason to send.
func (p *Pace) Due(at Stand) bool {
	p.state.loaded, p.state.atEnd = at.Loaded, p.state.atEnd || at.Loaded && at.AtHead
	if at.Loaded && at.AtRequested {
		p.state.answered = p.request
	}
	switch {
	case p.full, at.Whole, p.state.answered != p.sent.answered:
		return true
	case p.hasRows, p.state.atEnd != p.sent.atEnd, p.state.loaded != p.sent.loaded:
		return time.Since(p.sentAt) >= QuietAfter
	}
	return at.Moved && time.Since(p.sentAt) >= idleEvery
}

// Sending notes that the chunks are being sent. It returns their Progress, apart from Partial and Clock.
func (p *Pace) Sending(atHead bool, members int) Progress {
	p.hasRows = false
	p.full = false
	p.sentAt = time.Now()
	if p.state.loaded && atHead {
		p.caughtUpAt = p.sentAt
	}
	p.state.keepsUp = members > 1 && p.sentAt.Sub(p.caughtUpAt) < maxDelay
	p.sent = p.state
	return p.state
}

// Interrupted notes that a snapshot was sent meanwhile, which is neither loaded nor at the end.
func (p *Pace) Interrupted() { p.sent = Progress{} }
