package postgres

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/copysource"
)

// reader holds what one session leaves to the next.
type reader struct {
	*capture.Reader
	sources []*source
	until   *position // the pipeline's, if this is a replay

	sent      []position    // after the last stretch
	from      lsn           // where a session has ended for errPublicationDue
	committed atomic.Uint64 // the LSN that may be confirmed to the server
}

// openChangefeed implements connectors.ChangefeedPlan.Open.
func openChangefeed(ctx context.Context, members []connectors.Member) (connectors.ChangefeedReader, error) {
	if servers := copysource.Servers(members); servers != nil {
		for _, server := range servers { // a temporary publication is named after the slot
			server.(*database).temporary = servers[0].(*database).temporary
		}
		return copysource.OpenChangefeed(ctx, members, openTables)
	}
	sources, positions, err := decodeMembers(members)
	if err != nil {
		return nil, err
	}
	r, err := newReader(sources, positions)
	if err != nil {
		return nil, err
	}
	r.start(ctx)
	return r, nil
}

func decodeMembers(members []connectors.Member) (sources []*source, positions []position, err error) {
	for i, m := range members {
		at, err := decodePosition(m.Position)
		if err != nil {
			return nil, nil, capture.Blame(i, err)
		}
		s, ok := m.Source.(*source)
		if !ok {
			s = m.Source.(tableSource).source
		}
		sources, positions = append(sources, s), append(positions, at)
	}
	return sources, positions, nil
}

func newReader(sources []*source, at []position) (r *reader, err error) {
	r = &reader{sources: sources, sent: at}
	var members []capture.Member
	for i, s := range sources {
		members = append(members, capture.Member{Declaration: &s.Declaration, Env: s.env, Want: s.want, Position: at[i].encode()})
	}
	partial, clock := r.standing(at)
	if sources[len(sources)-1].copied == nil {
		r.committed.Store(uint64(lowestLSN(at)))
	} else { // see copysource.Open
		partial = true
	}
	r.Reader, err = capture.NewReader(dialect, members, capture.Progress{Partial: partial, Clock: clock})
	return r, err
}

func (r *reader) start(ctx context.Context) {
	r.Replay, r.Commit = r.until != nil, r.commit
	r.Start(ctx, r.runSession)
}

func (r *reader) commit(positions [][]byte) (err error) {
	at := make([]position, len(positions))
	for i, data := range positions {
		if at[i], err = decodePosition(data); err != nil {
			return err
		}
	}
	r.committed.Store(max(r.committed.Load(), uint64(lowestLSN(at))))
	return nil
}

func (r *reader) runSession(ctx context.Context) error {
	s := newSession(r.sources, r.sent)
	s.reader = r
	s.cursor = r.from
	r.from = 0
	err := s.run(ctx)
	if errors.Is(err, errPublicationDue) {
		r.from = s.cursor
		return nil
	}
	if errors.Is(err, errAltered) {
		return nil
	}
	err = s.blameCatalog(ctx, err)
	if errors.As(err, new(*connectors.SetupError)) || errors.As(err, new(*connectors.BrokenError)) { // the run may stop
		return cmp.Or(s.lead.protectNow(ctx, s.ownPublications()), err)
	}
	return err
}

// standing returns ChangefeedRead's Partial and Clock at the members' positions.
func (r *reader) standing(at []position) (partial bool, clock int64) {
	lowest, stampOpen := lowestLSN(at), false
	for i := range at {
		p := &at[i]
		pending := !p.started() || p.awaitsSnapshot()
		partial = partial || pending || p.reach() > lowest
		clock, stampOpen = max(clock, p.Time), stampOpen || pending && r.sources[i].Mode == capture.AsTable
	}
	within := slices.ContainsFunc(at, func(p position) bool { return p.Commit != 0 })
	if !within && !stampOpen {
		clock++
	}
	return within || partial && r.until == nil, clock
}
