package postgres

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/internal/capture"
)

// tuples is what a member knows of its table's messages in the stream.
type tuples struct {
	described []relationColumn
	layout    []int // by field: its index in described, or -1; empty until a change needs it
	partial   partialIdentities
	lacking   bool // the chunk has a new row that is older than a column

	// These are for a table that is copied, or follows migrations.
	fills            []*capture.Value // by field
	partition        uint32           // that of the next change, if the server has just described it
	partitionColumns []relationColumn

	counted lsn   // a transaction
	changes int64 // of it so far, also those that an earlier session has read
	inserts int64 // among those
}

// take adds a change of the member's table to the chunk, unless it has been read.
func (m *member) take(ctx context.Context, msg *message, in commit) error {
	p, wanted := &m.pos, m.Mode != capture.InsertsOnly || msg.kind == kindInsert
	switch {
	case !wanted && in.LSN != p.Mixed: // it may be there for another member, so it must not count
		return nil
	case in.LSN < p.LSN && in.LSN > p.Last.LSN && wanted:
		return m.session.diverged(ctx, in.LSN)
	case in.LSN < p.LSN:
		return nil
	case in.LSN != m.counted:
		m.counted = in.LSN
		m.changes = 0
		m.inserts = 0
	}
	known := in.LSN == p.Commit && m.hasReadNext()
	m.changes++
	if msg.kind == kindInsert {
		m.inserts++
	}
	if known {
		return nil
	}
	p.Commit = in.LSN
	p.Changes = m.changes
	p.Others = m.changes - m.inserts
	p.Last = in
	switch {
	case !wanted:
		return nil
	case msg.kind == kindTruncate:
		m.truncate(in)
		return nil
	case !msg.hasColumns(len(m.described)):
		return fmt.Errorf("%w: a row does not have the %d columns of its table", errMalformed, len(m.described))
	case m.copied != nil:
		return m.addCopied(ctx, msg, in)
	case m.Follows():
		return m.addFollowed(ctx, msg, in)
	case len(m.layout) == 0:
		if err := m.findFields(ctx, in); err != nil {
			return err
		}
	}
	if in.LSN >= p.Accepted && !m.knowsLabels(msg) {
		if err := m.reloadLabels(ctx, msg); err != nil {
			return err
		}
	}
	m.addRows(msg, in)
	return nil
}

// reloadLabels learns the labels that were added during the session. It stops the source if a change has a label that
// its enum lacks even now.
func (m *member) reloadLabels(ctx context.Context, msg *message) error {
	all, err := m.session.verifyNow(ctx)
	if err != nil {
		return err
	}
	for i, f := range m.fields {
		if now := all[m.index].table.Column(f.Name); now != nil {
			m.fields[i].Labels = now.Labels
		}
	}
	if !m.knowsLabels(msg) {
		return m.stop(ctx, capture.Broken(renamedLabel))
	}
	return nil
}

// hasReadNext reports whether the position includes the next change of its transaction. The option changes may have
// been edited since, and only inserts count under all its values.
func (m *member) hasReadNext() bool {
	p := &m.pos
	if p.Mixed == p.Commit {
		return m.changes < p.Changes
	}
	return m.inserts < p.Changes-p.Others || m.Mode != capture.InsertsOnly && m.changes < p.Changes
}

// findFields sets the layout. The stream can be behind a widening, or ahead of the session's fields.
func (m *member) findFields(ctx context.Context, in commit) (err error) {
	if why := m.matchPartition(); why != "" && m.rereads() {
		return m.readAgain(ctx, why)
	}
	differs := false
	for _, f := range m.fields {
		i := slices.IndexFunc(m.described, func(c relationColumn) bool { return c.name == f.Name })
		m.layout = append(m.layout, i)
		if i < 0 {
			differs = true // if the column still exists, it was added after these changes
			continue
		}
		switch c := m.described[i]; {
		case typeIdentity(c.typ, c.modifier) == typeIdentity(f.Declared, f.DeclaredModifier), in.LSN < m.pos.Accepted:
		case widens(c.typ, c.modifier, f.Declared, f.DeclaredModifier), widens(f.Declared, f.DeclaredModifier, c.typ, c.modifier):
			differs = true
		default:
			return m.stop(ctx, capture.Retyped(f.Name))
		}
	}
	if differs {
		_, err = m.session.verifyNow(ctx)
	}
	return err
}

// truncate needs an empty chunk.
func (m *member) truncate(in commit) {
	if m.Mode == capture.AllChanges {
		m.beginRow(capture.Truncate, in.Time, in.LSN)
		for range m.fields {
			m.chunk.Add(capture.Value{Presence: capture.Unsent})
		}
		return
	}
	m.chunk.Truncated, m.chunk.TruncatedAt = true, m.session.clock
	m.pos.Ranges = nil // the table loses the later ranges too, so it needs every change from here on
}

// hasColumns reports whether the tuples of an insert, update or delete have n values.
func (m *message) hasColumns(n int) bool {
	if m.kind == kindDelete {
		return n > 0 && len(m.old) == n
	}
	return n > 0 && len(m.new) == n && (len(m.old) == n || len(m.old) == 0)
}

// addRows adds the rows of an insert, update or delete.
func (m *member) addRows(msg *message, in commit) {
	switch {
	case msg.kind == kindInsert:
		m.addNew(msg, in, capture.Insert)
	case msg.kind == kindDelete:
		m.addOld(msg, in)
	case m.keyChanged(msg):
		m.addOld(msg, in)
		m.addNew(msg, in, capture.Insert)
	default:
		m.addNew(msg, in, capture.Update)
	}
}

func (m *member) keyChanged(msg *message) bool {
	return len(msg.old) > 0 && slices.ContainsFunc(m.key, func(field int) bool {
		i := m.layout[field]
		return i >= 0 && msg.new[i].Presence != capture.Unchanged && (msg.old[i].Presence != msg.new[i].Presence || !bytes.Equal(msg.old[i].Text, msg.new[i].Text))
	})
}

func (m *member) addNew(msg *message, in commit, op capture.Op) {
	m.beginRow(op, in.Time, in.LSN)
	for _, i := range m.layout {
		switch {
		case i < 0:
			m.chunk.Add(capture.Value{Presence: capture.TooNew})
			m.lacking = true
		case msg.new[i].Presence == capture.Unchanged && len(msg.old) > 0 && msg.old[i].Presence == capture.Present:
			m.chunk.Add(msg.old[i])
		case msg.new[i].Presence == capture.Unchanged && m.pos.Stale != nil: // the row may be of an attached partition
			m.chunk.Add(capture.Value{Presence: capture.TooNew})
			m.lacking = true
		default:
			m.chunk.Add(msg.new[i])
		}
	}
}

func (m *member) addOld(msg *message, in commit) {
	m.beginRow(capture.Delete, in.Time, in.LSN)
	for _, i := range m.layout {
		switch {
		case i < 0:
			m.chunk.Add(capture.Value{Presence: capture.TooNew})
		case (msg.wholeOld || m.described[i].identity) && !m.partial.mayLack(msg.old, i):
			m.chunk.Add(msg.old[i])
		default:
			m.chunk.Add(capture.Value{Presence: capture.Unsent})
		}
	}
}
