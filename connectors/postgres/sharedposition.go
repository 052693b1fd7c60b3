package postgres

import (
	"encoding/json"

	"github.com/millrace/millrace/connectors/internal/copysource"
)

// splitPositions gives the chunks of a database's tables their positions. The shared one is that of the tables that
// are furthest behind. A table needs its own only around a snapshot, or within a transaction that has changed it.
func (s *session) splitPositions(d *database) {
	shared := position{Version: positionVersion, Time: s.clock, LSN: maxLSN, Since: maxLSN}
	for _, m := range s.members {
		if m.belongsTo(d) {
			shared.Origin, shared.Owner = m.pos.Origin, m.pos.Owner
			shared.LSN, shared.Ahead = min(shared.LSN, m.pos.LSN), max(shared.Ahead, m.pos.Ahead)
		}
	}
	for _, m := range s.members {
		if p := &m.pos; m.belongsTo(d) && p.LSN == shared.LSN {
			shared.Commit, shared.Since = max(shared.Commit, p.Commit), min(shared.Since, p.Since)
			if p.Last.LSN > shared.Last.LSN {
				shared.Last = p.Last
			}
		}
	}
	encoded := shared.encode()
	for _, m := range s.members {
		if !m.belongsTo(d) {
			continue
		}
		m.chunk.Shared = encoded
		if p := &m.pos; p.LSN != shared.LSN || p.Changes > 0 || p.awaitsSnapshot() || p.Ranges != nil {
			m.chunk.Next, _ = json.Marshal(p.sharing(position{})) // it holds only strings and numbers
		}
	}
}

// joinPosition returns the position of a table.
func joinPosition(shared position, m copysource.Member) (position, error) {
	if !m.New && m.Own == nil {
		return shared, nil
	}
	own, err := decodePosition(m.Own)
	return own.sharing(shared), err
}

// sharing returns p with the fields of another position in which a database's tables never differ.
func (p position) sharing(shared position) position {
	p.Origin, p.Owner = shared.Origin, shared.Owner
	p.Time, p.Ahead = shared.Time, shared.Ahead
	return p
}
