package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
)

// The server sends what it has, or nothing, and never says that something is missing. So a member compares
// the catalog with its origin. history.go does the same for the server's log.

var fine connectors.Verdict

func broken(format string, args ...any) connectors.Verdict {
	return connectors.Verdict{Reason: fmt.Sprintf(format, args...), Broken: true}
}

// reversible is broken, for a cause that loses nothing if it is undone.
func reversible(format string, args ...any) connectors.Verdict {
	v := broken(format, args...)
	v.Reversible = true
	return v
}

func doubtful(format string, args ...any) connectors.Verdict {
	return connectors.Verdict{Reason: fmt.Sprintf(format, args...)}
}

// shared marks a verdict as one on all readers of the origin's slot.
func (o *origin) shared(v connectors.Verdict) connectors.Verdict {
	v.Shared = o.System + "/" + o.Slot
	return v
}

func retyped(column string) connectors.Verdict {
	return broken("the column %s has changed its type or was recreated, and the server sends no rows for that", column)
}

func invalidated(slot string) string {
	return "the server has invalidated the replication slot " + slot + ", as it does beyond max_slot_wal_keep_size"
}

// verdict compares the position with what the session has found when it connected.
func (m *member) verdict() connectors.Verdict {
	if !m.pos.started() {
		return fine
	}
	o := &m.pos.Origin
	v := cmp.Or(m.judgeHistory(), m.judge(m.facts, o, m.pos.LSN))
	if !v.Broken && len(m.pos.Ranges) > 0 && !slices.Equal(o.Key, m.facts.table.Key) {
		return reversible("the table's primary key has changed during its snapshot")
	}
	return v
}

// judge finds out whether the server has all changes of an origin from an LSN on.
func (m *member) judge(f *facts, o *origin, from lsn) connectors.Verdict {
	switch slot := m.session.slotName; {
	case o.Slot != slot:
		return o.shared(reversible("the source has been reading the replication slot %s, not %s (if the database is the same, set slot: %[1]s)", o.Slot, slot))
	case f.slot == nil:
		return o.shared(broken("the replication slot %s no longer exists", slot))
	case f.slot.Lost:
		return o.shared(broken("%s", invalidated(slot)))
	case f.slot.Confirmed > from:
		return o.shared(broken("the replication slot %s is at %v, but the source has read only up to %v: it was recreated or read by someone else, "+
			"the pipeline has run without the source, or the log was restored from a backup", slot, f.slot.Confirmed, from))
	case f.table == nil || f.table.OID != o.Table || len(f.Relations) == 0:
		return reversible("the table is not the one that the source has been reading: that one was dropped or renamed, or the pipeline names another")
	case o.PublicationName != "" && o.PublicationName != f.publicationName:
		return reversible("the source has been reading the publication %s, not %s", o.PublicationName, f.publicationName)
	case f.publication == nil || f.publication.Identity != o.Publication:
		v := broken("the publication %s was dropped or replaced, or the table was removed from it%s", f.publicationName, m.publicationFix(f))
		v.Reversible = o.isOutdated() // the pipeline may name another
		return v
	case m.narrowed(f, o):
		return broken("the publication %s was altered to omit changes of %v%s", f.publicationName, m.Table, m.publicationFix(f))
	}
	return cmp.Or(m.judgeColumns(f, o), m.doubt(f, o))
}

// publicationFix returns what the user must do before a remedy can work, if anything, as the end of a reason.
func (m *member) publicationFix(f *facts) string {
	k := &checker{config: m.config, facts: new(*f)}
	k.checkPublication()
	if found, ok := errors.AsType[*connectors.SetupError](errors.Join(k.found...)); ok {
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
	needsRest := m.mode != insertsOnly && (o.AllChanges || o.isOutdated() && m.mode == asTable)
	return !p.Inserts || p.Filtered || !p.Rest && needsRest || slices.ContainsFunc(m.columns(), omitted)
}

func (m *member) judgeColumns(f *facts, o *origin) connectors.Verdict {
	for _, name := range m.columns() {
		labels, isEnum := o.Labels[name]
		switch was, now := o.Columns[name], f.table.Column(name); {
		case was == "":
		case now == nil:
			return reversible("the column %s was dropped or renamed (to continue without it, first remove it from the schema)", name)
		case !continuesColumn(was, *now):
			return retyped(name)
		case isEnum && !labels.begin(f.labels[name]):
			return broken("a label of the column %s (%s) was renamed, and the server sends no rows for that", name, now.TypeName)
		}
	}
	if zone := m.keyZone(f); zone != "" && o.Zone != "" && zone != o.Zone {
		return reversible("the table's keys were read in the zone %s, so changes in %s would miss their rows", o.Zone, zone)
	}
	return fine
}

// doubt names a change that may have lost nothing. VACUUM FULL and TRUNCATE change only the table's files,
// and SET NOT NULL or a longer varchar only a column's version. USING changes both, but so does int to bigint.
func (m *member) doubt(f *facts, o *origin) connectors.Verdict {
	rewritten := o.Files != f.files()
	for _, name := range m.columns() {
		if was := o.Versions[name]; rewritten && was != "" && was != f.Versions[name] {
			return doubtful("the column %s was altered and the table rewritten; if that changed values, as USING can, the server has sent no rows for it", name)
		}
	}
	switch {
	case o.PublicationVersion != "" && o.PublicationVersion != f.publication.Version:
		return doubtful("the publication %s was altered, and may have omitted changes meanwhile", f.publicationName)
	case o.NoSnapshot && m.snapshot:
		return doubtful("the source began with snapshot: false, so it lacks the rows that the table had then")
	}
	return fine
}

// stopIfBroken returns the error of the members that are broken, if any.
func (s *session) stopIfBroken(ctx context.Context, verdict func(*member) connectors.Verdict) error {
	var errs []error
	for _, m := range s.members {
		if v := verdict(m); v.Broken {
			errs = append(errs, m.env.Broken(v))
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
	if v := m.doubt(f, was); v != fine {
		m.env.Doubt(v.Reason)
	}
	m.origin.CompareAndSwap(was, m.originOf(f, was))
}
