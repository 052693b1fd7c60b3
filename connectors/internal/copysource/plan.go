package copysource

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/spec"
)

// A snapshot holds up all tables, so between two of a stale table lies a multiple of the time that the last one took.
const (
	pauseFactor        = 20
	minPause, maxPause = 5 * time.Second, 10 * time.Minute
)

const staleReason = "its copy may lack changes, as after a cascade or an error row"

// plan is the step from a source's records to a catalog, however many migrations lie between. It takes effect
// with the first stretch of its members, so one that the catalog outruns leaves no trace.
type plan struct {
	*source
	shared []byte

	records  []*record
	members  []*member
	events   []dbcopy.Event
	news     []string
	warnings []string
}

// member is a Member with the record that it advances.
type member struct {
	Member
	record *record
	index  int // in the reader
}

func (s *source) newPlan(shared []byte, recorded []*record, catalog []*Definition) *plan {
	p := &plan{source: s, shared: shared}
	earlier := newLineage(recorded, catalog)
	continued := map[*record]bool{}
	for _, d := range catalog {
		r := &record{Definition: d}
		p.records = append(p.records, r)
		if p.exclude(r, earlier.relatives(d)) {
			continue
		}
		was := earlier.predecessor(d, shared == nil)
		if was == nil || was.Table == nil {
			was = &record{Definition: &Definition{}, Table: &dbcopy.Table{ID: unusedID(d.ID, recorded)}}
		}
		continued[was] = true
		p.define(r, was)
		p.decide(r, was)
	}
	for _, r := range recorded {
		if r.Table != nil && !continued[r] {
			p.events = slices.Insert(p.events, 0, dbcopy.Event{Kind: dbcopy.Drop, Table: r.Table})
			p.tell("table %v is gone, or no longer selected", r.Definition)
		}
	}
	return p
}

func unusedID(id string, recorded []*record) string {
	if slices.ContainsFunc(recorded, func(r *record) bool { return r.Table != nil && r.Table.ID == id }) {
		return fmt.Sprint(id, "-", time.Now().UnixMicro())
	}
	return id
}

// decide suspends a table, reads it again, or lets it continue.
func (p *plan) decide(r, was *record) {
	m := p.newMember(r)
	wanted := p.link.Wanted(r.Table)
	r.fault = p.faultOf(m)
	if failed := p.failed[r.Definition.ID]; r.fault == nil && failed != nil && r.resembles(failed) {
		r.fault = failed.fault
	}
	if r.fault != nil {
		r.State = suspended
		p.events = append(p.events, r.suspension())
		return
	}
	p.members = append(p.members, m)
	fill, why := migrate(was, r, m.Schema)
	r.RereadMs, r.SnapshotMs = was.RereadMs, was.SnapshotMs
	switch {
	case p.shared == nil:
		why = "the source was rebuilt or rewound"
	case wanted && p.awaitsRebuild(r.Table):
		why = "--rebuild-state asks for that"
	case wanted && !was.isDue():
		why = "a sink needs all its rows to fill or repair its copy"
	case was.State == suspended:
		why = "it was suspended"
	case was.isDue():
		why = staleReason
		r.RereadMs = time.Now().UnixMilli()
	}
	p.announce(r, was, why)
	if why != "" {
		m.New = true
		r.State = filling
		r.Table.Snapshot = max(was.Table.Snapshot+1, time.Now().UnixMicro()) // it also grows if the records are lost
		p.events = append(p.events, dbcopy.Event{Kind: dbcopy.Begin, Table: r.Table})
		return
	}
	r.State = was.State
	r.Lacking, r.Stale = was.Lacking, was.Stale
	r.Own, m.Own = was.Own, bytesOrNil(was.Own)
	if !was.defined || !reflect.DeepEqual(r.Table, was.Table) {
		p.events = append(p.events, dbcopy.Event{Kind: dbcopy.Define, Table: r.Table, Rows: fill})
	}
}

// resembles reports whether nothing that could mend a table has happened to its definition since an earlier record.
func (r *record) resembles(was *record) bool {
	return bytes.Equal(r.Definition.State, was.Definition.State) && reflect.DeepEqual(r.Table.Columns, was.Table.Columns) && r.name() == was.name()
}

// isDue reports whether it is time to read a stale table again.
func (r *record) isDue() bool {
	return r.Stale && time.Since(time.UnixMilli(r.RereadMs+r.SnapshotMs)) >= r.pause()
}

func (r *record) pause() time.Duration {
	return min(max(pauseFactor*time.Duration(r.SnapshotMs)*time.Millisecond, minPause), maxPause)
}

// awaitsRebuild reports whether --rebuild-state includes a table, which this source has not read again yet.
func (s *source) awaitsRebuild(t *dbcopy.Table) bool {
	return t.Snapshot < s.created.UnixMicro() && (slices.Contains(s.link.Rebuild, "") || s.link.Names(t.Schema, t.Name))
}

func (p *plan) newMember(r *record) *member {
	m := &member{record: r, Member: Member{Server: p.server, Env: p.env, Definition: r.Definition, Table: r.Table}}
	m.Env.Node += "." + r.Definition.String()
	m.Declaration = capture.Declaration{Key: r.Definition.Key, Mode: capture.AsTable, Zone: utc, Snapshot: true}
	m.Schema, _ = r.Table.RowSchema() // a catalog has no name twice
	return m
}

var utc = spec.Value{Type: spec.Zone, Zone: time.UTC}

func (p *plan) faultOf(m *member) *connectors.SetupError {
	for _, name := range m.Key {
		if m.Schema.Index(name) < 0 {
			return &connectors.SetupError{Problem: "the column " + dbcopy.Display(name) + " of its key is left out", Fix: "copy that column, or exclude the table"}
		}
	}
	if len(m.Table.Columns) == 0 {
		return &connectors.SetupError{Problem: "it has no column to copy", Fix: "exclude the table"}
	}
	return mergeFaults(p.server.Faults(m.Member))
}

// mergeFaults makes one fault of joined errors, or none of nil.
func mergeFaults(err error) *connectors.SetupError {
	var problems, fixes []string
	for _, err := range unjoin(err) {
		fault, ok := errors.AsType[*connectors.SetupError](err)
		if !ok {
			fault = &connectors.SetupError{Problem: err.Error(), Fix: "correct that, and restart the pipeline"}
		}
		if !slices.Contains(problems, fault.Problem) {
			problems, fixes = append(problems, fault.Problem), append(fixes, fault.Fix)
		}
	}
	if problems == nil {
		return nil
	}
	fix := strings.Join(slices.Compact(fixes), " ")
	if escaped := oneLine(fix); escaped != fix { // MySQL has no escapes for names
		fix = escaped + ` -- first replace \n, \r and \x1b with the characters that they stand for`
	}
	return &connectors.SetupError{Problem: oneLine(strings.Join(problems, ", and ")), Fix: fix}
}

// oneLine keeps a name from forging a line of the output.
var oneLine = strings.NewReplacer("\n", `\n`, "\r", `\r`, "\x1b", `\x1b`).Replace

// unjoin returns the arguments of errors.Join, at any depth.
func unjoin(err error) (all []error) {
	joined, ok := err.(interface{ Unwrap() []error })
	switch {
	case err == nil:
		return nil
	case !ok || err.Error() != errors.Join(joined.Unwrap()...).Error():
		return []error{err}
	}
	for _, err := range joined.Unwrap() {
		all = append(all, unjoin(err)...)
	}
	return all
}

// announce names what a pattern has picked up, since nobody has chosen it, and why a table is read again.
func (p *plan) announce(r, was *record, why string) {
	var added []string
	for _, c := range r.Table.Columns {
		if was.Table.Snapshot == 0 || columnOf(was.Table, c.ID) == nil {
			added = append(added, dbcopy.Display(c.Name))
		}
	}
	if was.Table.Snapshot == 0 {
		p.tell("copying the new table %v (%s)", r.Definition, strings.Join(added, ", "))
		return
	}
	for _, name := range added {
		p.tell("copying the new column %v.%s", r.Definition, name)
	}
	if why != "" {
		p.tell("reading table %v again, because %s", r.Definition, oneLine(why))
	}
}

func (p *plan) tell(format string, args ...any) {
	p.news = append(p.news, fmt.Sprintf(format, args...))
}

func (p *plan) warn(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

// compare gives each table a second member, for a snapshot that replaces nothing.
func (p *plan) compare(isDone func(*record) bool) {
	if slices.ContainsFunc(p.records, func(r *record) bool { return r.State == filling }) {
		return
	}
	for _, r := range p.records {
		if r.isRead() && !isDone(r) {
			m := p.newMember(r)
			m.Env.Node += " (compared)"
			m.New, m.Comparison = true, p.link.Comparison
			p.members, p.events = append(p.members, m), append(p.events, m.event(dbcopy.Begin))
		}
	}
}

func (m *member) event(kind dbcopy.Kind) dbcopy.Event {
	return dbcopy.Event{Kind: kind, Table: m.Table, Comparison: m.Comparison}
}

func (r *record) suspension() dbcopy.Event {
	return dbcopy.Event{Kind: dbcopy.Suspend, Table: r.Table, Reason: r.fault.Problem, Fix: r.fault.Fix}
}

// checkMembers fails if no table can be copied.
func (p *plan) checkMembers() error {
	if len(p.members) > 0 {
		return nil
	}
	var faults capture.Faults
	for _, r := range p.records {
		if r.fault != nil && len(faults) < capture.MaxListed {
			faults.Add(r.fault.Fix, "no table can be copied: table %v is suspended: %s", r.Definition, r.fault.Problem)
		}
	}
	return cmp.Or[error](errors.Join(faults...), &connectors.SetupError{Problem: "no table can be copied: the patterns leave none", Fix: "correct tables or exclude"})
}
