package mysql

import (
	"context"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
)

// visit calls a function with the member of a session that has inspected the server, and reads no rows.
func (c *config) visit(ctx context.Context, env connectors.Env, pos []byte, do func(*member) error) error {
	at, err := decodePosition(pos)
	if err != nil {
		return err
	}
	return capture.InTurn(ctx, c.Address(), func() error {
		s := newSession([]*source{{config: c, env: env}}, []position{at}, nil)
		defer s.close()
		if err := s.open(ctx); err != nil {
			return err
		}
		return do(s.members[0])
	})
}

// verify implements connectors.Continuity.Verify.
func (c *config) verify(ctx context.Context, env connectors.Env, pos []byte) (v connectors.Verdict, err error) {
	err = c.visit(ctx, env, pos, func(m *member) (err error) {
		v, err = m.verdict(ctx, &m.pos)
		return err
	})
	return v, err
}

// renew implements connectors.Continuity.Renew.
func (c *config) renew(ctx context.Context, env connectors.Env, pos []byte) (renewed []byte, err error) {
	err = c.visit(ctx, env, pos, func(m *member) error {
		if err := m.faults(m.facts); err != nil {
			return err
		}
		p := &m.pos
		server := m.facts.server
		was := m.pos.Origin
		p.Origin, p.Latest = m.originOf(m.facts, was.NoSnapshot), max(p.Latest, server.Now)
		if m.Replayable() {
			p.moveTo(server.Executed, server.Now)
			p.Offset = max(p.Offset, 1)
			p.Snapshot = false
			p.Ranges = nil
			p.Accepted = binlog.Set{}
			p.Following = capture.Following{}
		} else {
			m.skipGap(&was)
		}
		renewed = p.encode()
		return nil
	})
	return renewed, err
}

// skipGap moves the position to the nearest place from which the changes can be read.
func (m *member) skipGap(was *origin) {
	p, server := &m.pos, m.facts.server
	reach := p.reach()
	to, has := server.Shared(p.Read).Union(server.Purged), server.Shared(reach)
	verdict, _ := connectors.Service[connectors.Verdict](m.env)
	if has.IsZero() && !reach.IsZero() || strings.HasPrefix(verdict.Reason, binlog.ErrGap.Error()) { // nothing tells where it ends
		to = server.Executed
	}
	if !has.Covers(reach) || !p.Read.Covers(to) {
		p.moveTo(to, server.Now)
		p.Ranges = p.Ranges.Cut(server.Shared)
	}
	p.Accepted = server.Executed
	if verdict.Reason == capture.UnkeyedChanged.Reason || p.Offset > 0 && was.Order != p.Origin.Order {
		if p.Snapshot {
			capture.Warn(m.env, "the rest of the interrupted snapshot is skipped")
		}
		p.Snapshot = false
		p.Ranges = nil
		p.Checksum = 0
	}
}

// replayed implements connectors.Continuity.Replayed.
func replayed(pos, last []byte) ([]byte, error) {
	at, err := decodePosition(pos)
	if err != nil {
		return nil, err
	}
	end, err := decodePosition(last)
	if err != nil || end.Latest == 0 {
		return pos, err
	}
	at.moveTo(end.Read, end.Latest)
	at.Ranges, at.Skipped = end.Ranges, end.Skipped
	if end.Offset == 0 && at.Offset == 1 { // the table is still empty, and only the renewal has counted a row
		at.Offset = 0
	}
	return at.encode(), nil
}

// tableSource is a source that can be read again; see capture.Declaration.Replayable.
type tableSource struct{ *source }

// Replay implements connectors.Replayer.
func (s tableSource) Replay(ctx context.Context, _ connectors.Split, from, until []byte) (connectors.Reader, error) {
	end, err := decodePosition(until)
	if err != nil {
		return nil, err
	}
	at, err := decodePosition(from)
	if err != nil {
		return nil, err
	}
	if !at.started() {
		at = position{Version: positionVersion, Snapshot: end.Offset > 0}
	}
	r, err := startReader(ctx, []*source{s.source}, []position{at}, &end)
	return capture.Single{Reader: r}, err
}

// Extent implements connectors.Replayer.
func (s tableSource) Extent(ctx context.Context, _ connectors.Split, until []byte) (e connectors.Extent, err error) {
	err = s.visit(ctx, s.env, until, func(m *member) error {
		if t := m.facts.table; t != nil && m.pos.Offset > 0 {
			e.Rows = max(t.Rows, 1)
		}
		return nil
	})
	return e, err
}

var _ connectors.Replayer = tableSource{}
