package postgres

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// The server sends what it has, or nothing, and never says that something is missing. So a member compares
// the catalog with its origin. history.go does the same for the server's log.

// shared marks a verdict as one on all readers of the origin's slot.
func (o *origin) shared(v connectors.Verdict) connectors.Verdict {
	v.Shared = o.System + "/" + o.Slot
	return v
}

func invalidated(slot string) string {
	return "the server has invalidated the replication slot " + slot + ", as it does beyond max_slot_wal_keep_size"
}

// verdict compares the position with what the session has found when it connected.
func (m *member) verdict() connectors.Verdict {
	if m.copied != nil {
		return m.copiedVerdict()
	}
	if !m.pos.started() {
		return capture.Fine
	}
	v := cmp.Or(m.session.history.judge(&m.pos), m.judge(m.facts, &m.pos.Origin, m.pos.LSN))
	if !v.Broken && !m.Follows() && m.hasNewOrder() {
		return capture.KeyChanged
	}
	return cmp.Or(v, m.doubtPadding())
}

// hasNewOrder reports whether the key has changed while the position still relies on the order of its snapshot.
func (m *member) hasNewOrder() bool {
	return len(m.pos.Ranges) > 0 && !slices.Equal(m.pos.Origin.Key, m.facts.table.Key)
}

// judgeLog is the part of a verdict that concerns no table.
func (s *session) judgeLog(p *position) connectors.Verdict {
	return cmp.Or(s.history.judge(p), s.judgeSlot(s.server, &p.Origin, p.LSN))
}

func (s *session) judgeSlot(f *facts, o *origin, from lsn) connectors.Verdict {
	switch slot := s.slotName; {
	case o.Slot != slot:
		return o.shared(capture.Reversible("the source has been reading the replication slot %s, not %s (if the database is the same, set slot: %[1]s)", o.Slot, slot))
	case f.slot == nil:
		return o.shared(capture.Broken("the replication slot %s no longer exists", slot))
	case f.slot.Lost:
		return o.shared(capture.Broken("%s", invalidated(slot)))
	case f.slot.Confirmed > from:
		return o.shared(capture.Broken("the replication slot %s is at %v, but the source has read only up to %v: it was recreated or read by someone else, "+
			"the pipeline has run without the source, or the log was restored from a backup", slot, f.slot.Confirmed, from))
	}
	return capture.Fine
}

// judge finds out whether the server has all changes of an origin from an LSN on.
func (m *member) judge(f *facts, o *origin, from lsn) connectors.Verdict {
	if v := m.session.judgeSlot(f, o, from); v.Broken || m.copied != nil {
		return v
	}
	if v := m.judgeTable(f, o); !m.recoversBySnapshot(v) {
		return v
	}
	return capture.Fine
}

// judgeTable is the part of that which concerns only the table.
func (m *member) judgeTable(f *facts, o *origin) connectors.Verdict {
	switch {
	case f.table == nil || len(f.Relations) == 0:
		return capture.OtherTable
	case f.table.OID != o.Table && m.Follows() && o.PublicationName == f.publicationName: // that name tells a swap from an edit
		return capture.Broken("another table has taken its name")
	case f.table.OID != o.Table:
		return capture.OtherTable
	case o.PublicationName != "" && o.PublicationName != f.publicationName:
		return capture.Reversible("the source has been reading the publication %s, not %s", o.PublicationName, f.publicationName)
	case f.publication == nil || f.publication.Identity != o.Publication:
		v := capture.Broken("the publication %s was dropped or replaced, or the table was removed from it%s", f.publicationName, m.publicationFix(f))
		v.Reversible = o.isPartial() // the pipeline may name another
		return v
	case m.narrowed(f, o):
		return capture.Broken("the publication %s was altered to omit changes of %v%s", f.publicationName, m.Table, m.publicationFix(f))
	}
	return cmp.Or(m.judgeColumns(f, o), m.doubt(f, o))
}

// publicationFix returns what the user must do before a remedy can work, if anything, as the end of a reason.
func (m *member) publicationFix(f *facts) string {
	k := &checker{config: m.config, facts: new(*f)}
	k.checkPublication()
	if found, ok := errors.AsType[*connectors.SetupError](errors.Join(k.Faults...)); ok {
		return " (first correct that: " + found.Fix + ")"
	}
	return ""
}

// narrowed reports whether the publication omits something that the source has been reading, and still needs.
func (m *member) narrowed(f *facts, o *origin) bool {
	p := f.publication
	omitted := func(name string) bool {
		return o.Columns[name] != "" && f.table.Column(name) != nil && !slices.Contains(p.Columns, name)
	}
	needsRest := m.Mode != capture.InsertsOnly && (o.AllChanges || o.isPartial() && m.Mode == capture.AsTable)
	return !p.Inserts || p.Filtered || !p.Rest && needsRest || slices.ContainsFunc(m.NeededNames(), omitted)
}

func (m *member) judgeColumns(f *facts, o *origin) connectors.Verdict {
	for _, name := range m.NeededNames() {
		if v := judgeColumn(name, f, o); v.Broken {
			return v
		}
	}
	return capture.JudgeZone(o.Zone, m.keyZone(f))
}

func judgeColumn(name string, f *facts, o *origin) connectors.Verdict {
	labels, isEnum := o.Labels[name]
	nestedLabels, hasEnum := o.NestedLabels[name]
	switch was, now := o.Columns[name], f.table.Column(name); {
	case was == "":
	case now == nil:
		return capture.Dropped(name)
	case !continuesColumn(was, *now):
		return capture.Retyped(name)
	case isEnum && labels.renamed(*now):
		return capture.Broken("a label of the column %s (%s) was renamed, and the server sends no rows for that", name, now.TypeName)
	case hasEnum && nestedLabels.renamed(pg.Column{Labels: f.Nested[name].Labels}):
		return capture.Broken("an enum within the column %s (%s) was replaced or had a label renamed, and the server sends no rows for that", name, now.TypeName)
	}
	return capture.Fine
}

// doubtColumn finds a change that may have lost nothing. VACUUM FULL and TRUNCATE change only the table's files,
// and SET NOT NULL or a longer varchar only a column's version. USING changes both, but so does int to bigint.
func doubtColumn(name string, f *facts, o *origin) connectors.Verdict {
	if was := o.Versions[name]; was != "" && was != f.Versions[name] && o.Files != f.files() {
		return capture.Doubtful("the column %s was altered and the table rewritten; if that changed values, as USING can, the server has sent no rows for it", name)
	}
	if now := f.table.Column(name); now != nil && o.Labels[name].altered(*now) {
		return capture.Doubtful("a label of the column %s (%s) may have had another name for a while, which rows from that time would keep", name, now.TypeName)
	}
	if was := o.Nested[name]; was != "" && was != f.Nested[name].Version {
		return capture.Doubtful("a type within the column %s was altered; if that changed how its values print, the server has sent no rows for it", name)
	}
	return capture.Fine
}

// doubt names a change that may have lost nothing.
func (m *member) doubt(f *facts, o *origin) connectors.Verdict {
	for _, name := range m.NeededNames() {
		if v := doubtColumn(name, f, o); v != capture.Fine {
			return v
		}
	}
	indexes := m.keyIndexes(f)
	switch {
	case len(o.KeyIndexes) > 0 && len(indexes) > 0 && !anyContinues(o.KeyIndexes, indexes):
		return capture.KeyReplaced
	case o.PublicationVersion != "" && o.PublicationVersion != f.publication.Version:
		return capture.Doubtful("the publication %s was altered, and may have omitted changes meanwhile", f.publicationName)
	case o.NoSnapshot && m.Snapshot:
		return capture.SnapshotTooLate
	}
	return capture.Fine
}

// stopIfBroken returns the error of the members that are broken, if any.
func (s *session) stopIfBroken(ctx context.Context, verdict func(*member) connectors.Verdict) error {
	var errs []error
	broken := map[string]bool{}
	for _, m := range s.members {
		v, env := verdict(m), m.env
		if m.copied != nil && v.Shared != "" {
			env = m.copied.database.env
		}
		if v.Broken && !broken[env.Node] {
			errs, broken[env.Node] = append(errs, env.Broken(v)), true
		}
	}
	if errs == nil {
		return nil
	}
	return cmp.Or(s.confirmOwnership(ctx), errors.Join(errs...)) // a successor moves the slot too
}

// stop returns the error of a member that is broken.
func (m *member) stop(ctx context.Context, v connectors.Verdict) error {
	return cmp.Or(m.session.confirmOwnership(ctx), m.env.Broken(v))
}

// follow makes facts without a loss or fault the member's origin. was is the origin from before they were read: if
// another goroutine has replaced it, its facts may be the newer ones.
func (m *member) follow(f *facts, was *origin) {
	if m.copied != nil { // its definition has the rest
		s := m.session
		m.pos.Origin = origin{System: s.history.system, Timeline: s.history.timeline, Slot: s.slotName, PublicationName: f.publicationName}
		m.origin.Store(new(m.pos.Origin))
		return
	}
	if v := m.doubt(f, was); v != capture.Fine && !m.Follows() {
		m.env.Doubt(v.Reason)
	}
	m.origin.CompareAndSwap(was, m.originOf(f, was))
}
