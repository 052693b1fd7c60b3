package postgres

import (
	"cmp"
	"context"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/copysource"
)

// The stream shows these migrations, which a later one has hidden from the catalog.
const (
	unknownColumns = "a change has columns that it has had only for a while"
	renamedLabel   = "a change has a label that was renamed since"
)

// copiedTable is what a member has if it is one of a database's tables. Its facts never change: the reader ends instead.
type copiedTable struct {
	*catalogTable
	database    *database
	definition  *copysource.Definition
	keepsValues bool // the sinks keep the large values that an update omits
}

func (s *source) belongsTo(d *database) bool { return s.copied != nil && s.copied.database == d }

// copiedVerdict is verdict for a copied table. Even one that begins anew must not hide the loss of the slot.
func (m *member) copiedVerdict() connectors.Verdict {
	at := &m.pos
	if !at.started() {
		at = &m.copied.database.from
	}
	switch {
	case !at.started():
		return capture.Fine
	case at.Unkeyed != nil:
		return cmp.Or(m.session.judgeLog(at), capture.Broken("its snapshot was interrupted, and it has no key"))
	case m.judgeStale() != "":
		return cmp.Or(m.session.judgeLog(at), capture.Broken(unboundedPartition))
	}
	return m.session.judgeLog(at)
}

// addCopied is addRows for a copied table.
func (m *member) addCopied(ctx context.Context, msg *message, in commit) error {
	if len(m.layout) == 0 {
		// After a migration that the catalog has yet to show, even a familiar name could be that of an excluded column.
		if err := m.session.awaitCheck(ctx, m.copied.database); err != nil {
			return err
		}
		if why := cmp.Or(m.matchColumns(), m.matchIdentity()); why != "" {
			return m.env.Broken(capture.Broken("%s", why))
		}
	}
	if !m.knowsLabels(msg) {
		return cmp.Or(m.session.awaitCheck(ctx, m.copied.database), m.env.Broken(capture.Broken(renamedLabel)))
	}
	m.addChange(msg, in)
	return nil
}

// addChange adds the rows of an insert, update or delete that fits the layout.
func (m *member) addChange(msg *message, in commit) {
	switch {
	case msg.kind == kindInsert:
		m.addTuple(in, capture.Insert, msg.new, nil)
	case msg.kind == kindDelete:
		m.addTuple(in, capture.Delete, msg.old, nil)
	case m.key == nil && len(msg.old) > 0, m.keyChanged(msg):
		m.addTuple(in, capture.Delete, msg.old, nil)
		m.addTuple(in, capture.Insert, msg.new, msg.old)
	default:
		m.addTuple(in, capture.Update, msg.new, msg.old)
	}
}

// matchColumns sets the layout and the fills, or returns why the described columns are not the table's.
func (m *member) matchColumns() string {
	former := stateOf(m.copied.definition).Former
	numbers := make([]int, len(m.described))
	for i, c := range m.described {
		known := former[c.name]
		if now := m.facts.table.Column(c.name); now != nil {
			known = formerColumn{now.Number, typeIdentity(now.Declared, now.DeclaredModifier)}
		}
		if known.Type != typeIdentity(c.typ, c.modifier) || i > 0 && known.Number <= numbers[i-1] {
			return unknownColumns
		}
		numbers[i] = known.Number
	}
	m.fills = m.fills[:0]
	for _, f := range m.fields {
		i, fill := slices.Index(numbers, f.Number), m.copied.definition.Column(f.Number).Fill
		if i < 0 && fill == nil {
			return unknownColumns
		}
		m.layout, m.fills = append(m.layout, i), append(m.fills, fill)
	}
	return ""
}

// matchIdentity returns why the changes of the described table or partition cannot be applied, if so.
func (m *member) matchIdentity() string {
	columns := m.described
	if m.facts.table.Kind == 'p' {
		if why := m.matchPartition(); why != "" || m.partition == 0 {
			return why
		}
		columns = m.partitionColumns
	}
	for field, i := range m.layout {
		logged := func(c relationColumn) bool { return i >= 0 && c.identity && c.name == m.described[i].name }
		if (m.key == nil || m.fields[field].key) && !slices.ContainsFunc(columns, logged) {
			return "it has had another replica identity for a while"
		}
	}
	return ""
}

// knowsLabels finds a label that was added, used and renamed between two looks at the catalog.
func (m *member) knowsLabels(msg *message) bool { return m.hasLabels(msg.new) && m.hasLabels(msg.old) }

func (m *member) hasLabels(tuple []capture.Value) bool {
	for field, i := range m.layout {
		f := &m.fields[field]
		if f.Labels != nil && m.Needs(f.Name) && 0 <= i && i < len(tuple) && tuple[i].Presence == capture.Present && !f.hasOnlyLabels(tuple[i].Text) {
			return false
		}
	}
	return true
}

// addTuple adds a row. It leaves to a query the large values that neither old nor the readers have.
func (m *member) addTuple(in commit, op capture.Op, tuple, old []capture.Value) {
	m.beginRow(op, in.Time, in.LSN)
	for field, i := range m.layout {
		switch {
		case i < 0:
			m.chunk.Add(*m.fills[field])
		case tuple[i].Presence != capture.Unchanged:
			m.chunk.Add(tuple[i])
		case len(old) > 0 && old[i].Presence == capture.Present:
			m.chunk.Add(old[i])
		case op == capture.Update && m.keepsValues(), m.key == nil:
			m.chunk.Add(tuple[i])
		default:
			m.chunk.Add(capture.Value{Presence: capture.TooNew})
			m.lacking = true
		}
	}
}

// keepsValues reports whether the readers have the large values that an update omits.
func (m *member) keepsValues() bool {
	if m.copied != nil {
		return m.copied.keepsValues
	}
	return m.waiveToast && m.pos.Stale == nil
}

// completeCopied is completeOldChanges for a copied table. Its query must see the changes, and no migration.
func (m *member) completeCopied(ctx context.Context) error {
	s, d := m.session, m.copied.database
	if err := s.awaitCheck(ctx, d); err != nil {
		return err
	}
	if err := m.completeOldChanges(ctx); err != nil {
		return err
	}
	err := s.checkCatalog(ctx, d)
	if m.copied.keepsValues { // their readers must not see the values too early
		m.pos.Ahead = max(m.pos.Ahead, d.checks.last.head)
	}
	return err
}
