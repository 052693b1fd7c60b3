package postgres

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
)

// This file lets a declared table follow migrations; see capture.Following. A session keeps the table as it has found
// it. Any change ends the session, and the next compares the catalog with the origin.

// errAltered ends a session whose tables have changed in a way that the next can follow.
var errAltered = errors.New("a table was altered")

// rereads reports whether the member is a source that can replace its rows while it runs. It then follows the
// maintenance of partitions, even if it follows no other migration.
func (m *member) rereads() bool { return m.copied == nil && m.Replayable() }

// recoversBySnapshot reports whether a verdict of judgeTable has the table read again, and does not stand.
func (m *member) recoversBySnapshot(v connectors.Verdict) bool { return m.Follows() && !v.Reversible }

// isAltered reports whether a session must end because of facts without a fault.
func (m *member) isAltered(f *facts, was *origin) bool {
	switch {
	case !m.rereads():
		return false
	case m.Follows() && m.judgeTable(f, was) != capture.Fine:
		return true
	}
	now := m.originOf(f, was)
	return !maps.Equal(now.Partitions, was.Partitions) ||
		m.Follows() && !(maps.Equal(now.Versions, was.Versions) && maps.Equal(now.Labels, was.Labels) && maps.Equal(now.Nested, was.Nested))
}

// followMigrations makes the position ask for the snapshot, if any, that the table needs since its origin.
func (m *member) followMigrations() {
	p, f := &m.pos, m.facts
	if !m.rereads() || !p.started() {
		return
	}
	if why := cmp.Or(m.migrated(), p.Due(&m.Declaration), m.notePartitions()); why != "" {
		p.ReadAgain(m.env, p.Offset, why)
		p.Snapshot = true
		p.Ranges = nil
		p.Stale = nil
		if p.Origin.Publication != f.publication.Identity {
			p.Since = maxLSN // until moveTo
		}
		return
	}
	for _, name := range m.Unused() {
		if cmp.Or(judgeColumn(name, f, &p.Origin), doubtColumn(name, f, &p.Origin)) != capture.Fine {
			p.Skip(m.env, name)
		}
	}
}

// migrated returns why the rows of a following table may no longer be the server's, or "".
func (m *member) migrated() string {
	switch {
	case !m.Follows():
		return ""
	case m.hasNewOrder():
		return capture.KeyChanged.Reason
	}
	return m.judgeTable(m.facts, &m.pos.Origin).Reason
}

// canRead reports whether the snapshot and the stream have values for a declared column.
func (m *member) canRead(index int, name string) bool {
	f := m.facts
	c := f.table.Column(name)
	return c != nil && f.sends(*c) && fits(*c, m.Schema.Columns[index].Type) && !slices.Contains(f.Unreadable, name) &&
		(!f.isPublished() || slices.Contains(f.publication.Columns, name))
}

// addFollowed is addCopied for a following table.
func (m *member) addFollowed(ctx context.Context, msg *message, in commit) error {
	if len(m.layout) == 0 {
		if why := cmp.Or(m.matchFields(), m.matchIdentity()); why != "" {
			return m.readAgain(ctx, why)
		}
	}
	if !m.knowsLabels(msg) {
		return m.readAgain(ctx, renamedLabel)
	}
	m.addChange(msg, in)
	return nil
}

// matchFields is matchColumns for a following table.
func (m *member) matchFields() string {
	m.fills = slices.Repeat([]*capture.Value{{Presence: capture.Null}}, len(m.fields))
	for _, f := range m.fields {
		i := slices.IndexFunc(m.described, f.isDescribed)
		// The server describes the columns in their order, so names that were swapped for a while show here.
		for j, earlier := range m.layout {
			if i >= 0 && earlier >= 0 && (earlier < i) != (m.fields[j].Number < f.Number) {
				return unknownColumns
			}
		}
		if i < 0 && m.Needs(f.Name) {
			return unknownColumns
		}
		if i < 0 {
			m.pos.Skip(m.env, f.Name)
		}
		m.layout = append(m.layout, i)
	}
	return ""
}

// isDescribed reports whether a column of the stream is the field, perhaps before or after a widening.
func (f *field) isDescribed(c relationColumn) bool {
	return !f.skipped && c.name == f.Name && (typeIdentity(c.typ, c.modifier) == typeIdentity(f.Declared, f.DeclaredModifier) ||
		widens(c.typ, c.modifier, f.Declared, f.DeclaredModifier) || widens(f.Declared, f.DeclaredModifier, c.typ, c.modifier))
}

// readAgain ends the session at a change that does not fit its facts. Unless those are outdated, the next takes a snapshot.
func (m *member) readAgain(ctx context.Context, why string) error {
	if _, err := m.session.verifyNow(ctx); err != nil {
		return err
	}
	m.session.reader.sent[m.index].Again = why
	return errAltered
}
