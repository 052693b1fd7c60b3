package postgres

import (
	"context"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
)

// verify implements connectors.Continuity.Verify.
func (c *config) verify(ctx context.Context, env connectors.Env, pos []byte) (connectors.Verdict, error) {
	return c.newSource(env, nil).verifyBy(ctx, pos, (*member).verdict)
}

func (s *source) verifyBy(ctx context.Context, pos []byte, verdict func(*member) connectors.Verdict) (v connectors.Verdict, err error) {
	at, err := decodePosition(pos)
	if err != nil || s.temporary != "" { // only its reader knows a temporary slot
		return capture.Fine, err
	}
	err = s.visit(ctx, at, func(m *member) error {
		v = verdict(m)
		return nil
	})
	return v, err
}

// renew implements connectors.Continuity.Renew.
//
// A slot that can be read is kept, even if it is ahead. So the members can be renewed one by one, and again after a crash.
func (c *config) renew(ctx context.Context, env connectors.Env, pos []byte) (renewed []byte, err error) {
	at, err := decodePosition(pos)
	src := c.newSource(env, nil)
	if err != nil || src.temporary != "" {
		return pos, err
	}
	err = src.visit(ctx, at, func(m *member) error {
		if err := m.session.replaceLost(ctx); err != nil {
			return err
		}
		if err := m.skipGap(ctx); err != nil {
			return err
		}
		m.renewPosition()
		renewed = m.pos.encode()
		return nil
	})
	return renewed, err
}

// replayed implements connectors.Continuity.Replayed; see tableSource.
func replayed(pos, last []byte) ([]byte, error) {
	at, err := decodePosition(pos)
	if err != nil {
		return nil, err
	}
	end, err := decodePosition(last)
	if err != nil || end.LSN == 0 {
		return pos, err
	}
	at.moveTo(end.LSN)
	at.Ranges, at.Skipped = end.Ranges, end.Skipped
	if end.Offset == 0 && at.Offset == 1 { // the table is still empty, and only the renewal has counted a row
		at.Offset = 0
	}
	return at.encode(), nil
}

// visit calls a function with the member of a session that has inspected the server, and reads nothing.
func (s *source) visit(ctx context.Context, at position, do func(*member) error) error {
	return s.inTurn(ctx, func() error {
		session := newSession([]*source{s}, []position{at})
		defer session.close()
		if err := session.openAside(ctx); err != nil {
			return err
		}
		return do(session.members[0])
	})
}

// replaceLost creates the publication and the slot, if need be.
func (s *session) replaceLost(ctx context.Context) error {
	if err := s.publish(ctx); err != nil {
		return err
	}
	if slot := s.server.slot; slot != nil && !slot.Lost {
		return nil
	} else if slot != nil {
		if err := s.catalog.Run(ctx, dropSlot(s.slot)); err != nil {
			return err
		}
	}
	at, err := s.createSlot(ctx, false)
	s.server.slot = &slotFacts{Usable: true, Confirmed: at}
	return err
}

// skipGap moves the position to the nearest place from which the changes can be read.
func (m *member) skipGap(ctx context.Context) (err error) {
	s, p := m.session, &m.pos
	end := s.history.sharedUpTo(&p.Origin)
	to, lost := max(min(p.LSN, end), s.server.slot.Confirmed), p.reach() > end
	if end == 0 || p.Since > end || p.Origin.Publication != m.facts.publication.Identity {
		if to, err = s.momentarySlot(ctx, s.replication, false); err != nil {
			return err
		}
		p.Since = to
	}
	if lost {
		p.Ranges = p.Ranges.Cut(func(at lsn) lsn { return min(at, to) })
	}
	if lost || to != p.LSN {
		p.moveTo(to)
	}
	return nil
}

// renewPosition makes the position refer to the server as it is now.
func (m *member) renewPosition() {
	s := m.session
	p := &m.pos
	was := m.pos.Origin
	switch {
	case was.Slot == s.slotName || was.System != s.history.system:
	case p.Owner == "" && was.Slot == separateSlot(m.env.Pipeline, m.env.Node): // no changefeed, and so no other member, has read it
		p.Retired = was.Slot
	default:
		capture.Warn(m.env, "the replication slot %s remains, and keeps the server's WAL; if nothing else reads it, run: %s;", was.Slot, dropSlot(was.Slot))
	}
	p.Origin = *m.originOf(m.facts, &was)
	p.Last = commit{LSN: p.LSN}
	if m.Replayable() {
		p.Offset = max(p.Offset, 1)
		p.Padding = trimmed
		p.Accepted = 0
		p.Snapshot = false
		p.Ranges = nil
		p.Unkeyed = nil
		p.Following = capture.Following{}
		p.Stale = nil
		return
	}
	p.Accepted = s.server.Head
	verdict, _ := connectors.Service[connectors.Verdict](m.env)
	if verdict.Reason == capture.UnkeyedChanged.Reason || p.Ranges != nil && !slices.Equal(was.Key, p.Origin.Key) {
		if p.Snapshot {
			capture.Warn(m.env, "the rest of the interrupted snapshot is skipped")
		}
		p.Snapshot = false
		p.Ranges = nil
		p.Unkeyed = nil
	}
}
