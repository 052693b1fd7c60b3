package postgres

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// member is one source in a session.
type member struct {
	*source
	session *session
	index   int

	// These do not change once the watcher runs.
	facts  *facts
	start  lsn // of its changes
	fields []field
	key    []int // the indexes of the fields that identify a row, in the primary key's order

	origin     atomic.Pointer[origin] // as last verified; see follow
	encoded    *origin                // the one in originJSON
	originJSON []byte

	pos   position // after the rows in chunk, once catchUp has been called
	chunk *capture.Chunk
	tuples
}

// inspectMembers returns the facts of each member. Those of a copied table are the server's alone.
func (s *session) inspectMembers(ctx context.Context, conn *pg.Conn, server *facts, publication func(*member) string) ([]*facts, error) {
	var wanted []inquiry
	for _, m := range s.ordinary {
		wanted = append(wanted, inquiry{Name: m.Table, Publication: publication(m), Migrations: m.Replayable()})
	}
	all, err := inspectTables(ctx, conn, server, wanted)
	for i, f := range all {
		s.ordinary[i].chooseKey(f)
	}
	return append(all, slices.Repeat([]*facts{server}, len(s.members)-len(all))...), err
}

// likelyPublication returns the one that setFacts will most likely choose.
func (m *member) likelyPublication() string {
	return cmp.Or(m.publication, m.pos.Origin.PublicationName, m.ownPublication(m.session.slotName))
}

// setFacts chooses the member's publication. likely has the facts under likelyPublication.
func (m *member) setFacts(ctx context.Context, likely *facts) error {
	s, was := m.session, m.pos.Origin
	m.facts = likely
	if isPublicationOf(s.slotName, was.PublicationName) && likely.table != nil && likely.table.OID == was.Table {
		return nil // although the table's name or the option changes may have been edited since
	}
	name, err := m.choosePublication(ctx, s.catalog, s.slotName)
	if err == nil && name != likely.publicationName {
		m.facts, err = m.inspectTable(ctx, s.catalog, s.server, name)
	}
	return err
}

func (m *member) selectFields() {
	key := m.rowKey(m.facts)
	names, padded := m.ColumnNames(key...), m.decidePadding()
	for i, name := range names {
		if !m.Needs(name) && (m.pos.Skips(name) || !m.canRead(i, name)) {
			m.pos.Skip(m.env, name)
			m.fields = append(m.fields, field{Column: pg.Column{Name: name}, skipped: true})
			continue
		}
		m.fields = append(m.fields, field{Column: *m.facts.table.Column(name), key: slices.Contains(m.Key, name), padded: padded})
	}
	for _, name := range key {
		m.key = append(m.key, slices.Index(names, name))
	}
}

// beginRow adds a row to the chunk. Its values follow.
func (m *member) beginRow(op capture.Op, time int64, commit lsn) {
	r := capture.Row{Op: op, Offset: m.pos.Offset, Time: time, Timestamp: m.session.clock, Commit: uint64(commit)}
	m.pos.Offset++
	if until := m.session.reader.until; until != nil {
		r.Offset, r.Timestamp = min(r.Offset, until.Offset-1), until.Time
	}
	m.chunk.Begin(r)
}

// catchUp moves the position to where the session is, unless it is ahead.
func (m *member) catchUp() {
	s, p := m.session, &m.pos
	p.LSN, p.Time = max(p.LSN, s.cursor), s.clock
	if p.Commit < p.LSN {
		p.Commit = 0
		p.Changes = 0
		p.Others = 0
		p.Mixed = 0
	}
	if p.Commit == 0 && p.LSN == s.begun { // also without a change, since the members that have one may be removed
		p.Commit = s.begun
	}
	p.dropPassedSnapshots()
}

// encodePosition encodes the origin, which is most of a position, only if it has been verified anew.
func (m *member) encodePosition() []byte {
	if o := m.origin.Load(); o != m.encoded {
		m.pos.Origin = *o
		m.encoded = o
		m.originJSON = o.encode()
	}
	return m.pos.encodeWith(m.originJSON)
}

func (m *member) blame(err error) error { return capture.Blame(m.index, err) }
