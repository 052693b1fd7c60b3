package copysource

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

// packer turns the reads of a source's members into its own. Its position and records are those after its last read.
type packer struct {
	*source
	at      position
	records []*record
	stored  map[string][]byte // the marks

	members    []*member
	pending    *plan            // that of members, until their first stretch
	outdated   bool             // the members must be planned again
	compared   map[string]int64 // the snapshot of each table that was compared, by dbcopy.Table.ID
	collated   map[string]bool  // the tables below a cascade that a sink may fail to repeat, by dbcopy.Table.ID
	requests   int              // as last answered
	warned     []string
	unreported bool // the link lacks a change of the records

	encoder dbcopy.Encoder
	read    connectors.Read
	offsets columnar.Positions
}

func newPacker(s *source, position []byte) (p *packer, err error) {
	p = &packer{source: s, stored: map[string][]byte{}, compared: map[string]int64{}, collated: map[string]bool{}}
	if p.at, err = decodePosition(position); err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(s.marks)) {
		r, err := decodeRecord(s.marks[key])
		if err != nil {
			return nil, err
		}
		p.records, p.stored[key] = append(p.records, r), s.marks[key]
	}
	return p, nil
}

// replan sets the members from the server's catalog.
func (p *packer) replan(ctx context.Context) error {
	catalog, err := p.server.Catalog(ctx, p.at.shared(), definitions(p.records))
	if err == nil && p.at.Version == 0 {
		err = p.checkSpelling(catalog)
	}
	if err != nil {
		return err
	}
	p.requests = p.link.Requests()
	p.pending = p.newPlan(p.at.shared(), p.records, catalog)
	p.pending.compare(p.isCompared)
	p.members, p.outdated = p.pending.members, false
	return p.pending.checkMembers()
}

func (p *packer) isCompared(r *record) bool {
	return p.link.Comparison == 0 || p.compared[r.Table.ID] == r.Table.Snapshot
}

// pack returns the source's part of a stretch. It makes that Partial if a table's rows must be read again.
func (p *packer) pack(reader *capture.Reader, stretch *connectors.ChangefeedRead) *connectors.Read {
	p.encoder.Reset()
	first := stretch.Members[p.members[0].index]
	p.read = connectors.Read{Loaded: first.Loaded, Waited: first.Waited, Timestamps: p.read.Timestamps[:0]}
	if shared := reader.Notes(p.members[0].index).Shared; shared != nil {
		p.adopt()
		p.at.Version, p.at.Shared = version, string(shared)
		for _, m := range p.members {
			p.addRows(m, stretch.Members[m.index])
			stretch.Partial = stretch.Partial || m.record.Reread != ""
		}
		for _, m := range p.members {
			p.advance(m, stretch.Members[m.index], reader.Notes(m.index))
		}
	}
	if p.pending == nil && !stretch.Partial {
		p.settle()
	}
	if p.unreported {
		p.unreported = false
		p.report()
	}
	p.read.AtEnd = !stretch.Partial && !p.outdated && !slices.ContainsFunc(p.members, func(m *member) bool { return !stretch.Members[m.index].AtEnd })
	p.read.Batch = p.encoder.Batch()
	p.read.Batch.Pos = &p.offsets
	p.offsets.Offset = p.offsets.Offset[:0]
	for range p.read.Batch.Rows {
		p.offsets.Offset, p.read.Timestamps = append(p.offsets.Offset, p.nextOffset()), append(p.read.Timestamps, stretch.Clock-1)
	}
	p.read.Next = p.at.encode()
	return &p.read
}

func (p *packer) nextOffset() int64 {
	p.at.Offset++
	return p.at.Offset - 1
}

// adopt puts the pending plan into effect.
func (p *packer) adopt() {
	plan := p.pending
	if plan == nil {
		return
	}
	p.pending, p.records = nil, plan.records
	gone := maps.Clone(p.stored)
	for _, r := range p.records {
		r.defined = true
		if r.isRead() {
			delete(p.failed, r.Definition.ID)
		}
		delete(gone, r.Definition.ID)
		p.store(r)
	}
	for key := range gone {
		delete(p.stored, key)
		delete(p.failed, key)
		p.read.Marks = append(p.read.Marks, connectors.Mark{Key: key})
	}
	for _, e := range plan.events {
		p.encoder.Add(e)
	}
	p.log(plan)
	p.unreported = true
}

// log prints each warning once. After the first start, news are warnings too: nobody has asked for them.
func (p *packer) log(plan *plan) {
	for _, text := range plan.news {
		if p.at.Version != 0 {
			capture.Warn(p.env, "%s", text)
		} else if logger := p.env.Logger; logger != nil {
			logger.Info("source " + p.env.Node + ": " + text)
		}
	}
	for _, text := range plan.warnings {
		if !slices.Contains(p.warned, text) {
			capture.Warn(p.env, "%s", text)
		}
	}
	p.warned = plan.warnings
}

// store writes a record's mark, if it has changed.
func (p *packer) store(r *record) {
	if key, value := r.Definition.ID, r.encode(); !bytes.Equal(p.stored[key], value) {
		p.stored[key] = value
		p.read.Marks = append(p.read.Marks, connectors.Mark{Key: key, Value: value})
	}
}

func (p *packer) report() {
	var tables []*dbcopy.Table
	var suspensions []dbcopy.Suspension
	for _, r := range p.records {
		if r.isRead() {
			tables = append(tables, r.Table)
		} else if r.fault != nil {
			suspensions = append(suspensions, dbcopy.Suspension{Schema: r.Table.Schema, Name: r.Table.Name, Reason: r.fault.Problem, Fix: r.fault.Fix})
		}
		// A doubt would outlast the snapshot, and a comparison finds out by itself whether the copy differs.
		if r.State == following && r.Stale && !r.isDue() && p.link.Comparison == 0 {
			fix := fmt.Sprintf("no action is needed: it still gets other changes, and is read again within %v", r.pause().Round(time.Second))
			suspensions = append(suspensions, dbcopy.Suspension{Schema: r.Table.Schema, Name: r.Table.Name, Reason: staleReason, Fix: fix})
		}
	}
	p.link.SetSuspended(suspensions)
	p.link.SetTables(tables)
}

func (p *packer) addRows(m *member, read *connectors.Read) {
	for _, bad := range read.Errors {
		p.addError(m, bad)
	}
	if !m.record.isRead() {
		return
	}
	switch {
	case read.Reread != nil && read.Reread.Begins:
		remove := m.event(dbcopy.Remove)
		remove.Span = read.Reread.Span
		p.encoder.Add(remove)
	case read.Reread == nil && read.Truncated:
		p.encoder.Add(m.event(dbcopy.Truncate))
	}
	if read.Batch.Rows > 0 {
		change := m.event(dbcopy.Change)
		change.Rows = read.Batch
		p.encoder.Add(change)
		p.read.Bytes += read.Bytes
	}
}

// addError has the table read again with the bad column as text. Failing that, the row is an error row or suspends the table.
func (p *packer) addError(m *member, bad connectors.DecodeError) {
	r := m.record
	problem, _, _ := strings.Cut(bad.Err.Error(), "; declare ") // nobody declares these columns
	switch column := m.printable(bad.Err); {
	case !r.isRead():
	case column != nil:
		if !slices.Contains(r.Printed, column.Copy.ID) {
			r.Printed = append(r.Printed, column.Copy.ID)
			r.Reread = "only text or PostgreSQL can hold a value of its " + problem
			p.store(r)
			p.outdated = true
		}
	case p.link.ErrorsRead:
		p.read.Errors = append(p.read.Errors, connectors.DecodeError{Offset: p.nextOffset(), Raw: bad.Raw, Err: fmt.Errorf("table %v: %s", m.Definition, problem)})
	default:
		p.fail(m, &connectors.SetupError{Problem: problem, Fix: "change the value, exclude the column, or add a sink for " + p.env.Node + ".errors; then restart the pipeline"})
		p.encoder.Add(r.suspension())
		p.store(r)
	}
}

// printable returns the column of a row's error, if reading it as text may help.
func (m *member) printable(err error) *Column {
	bad, ok := errors.AsType[*capture.ColumnError](err)
	if !ok {
		return nil
	}
	return m.Definition.find(func(c Column) bool {
		return c.Printable && c.Copy.Name == bad.Column && m.Schema.Columns[m.Schema.Index(bad.Column)].Type.Kind != columnar.String
	})
}

// advance adds the events that follow all rows, and updates the member's record.
func (p *packer) advance(m *member, read *connectors.Read, notes capture.Notes) {
	for _, e := range notes.Events {
		p.encoder.Add(e)
		for _, key := range e.ForeignKeys {
			if len(key.Equalities) > 0 || p.collated[key.Parent.ID] {
				p.collated[key.Child.ID] = true
			}
		}
	}
	r := m.record
	lacking := r.Lacking || len(read.Errors) > 0
	stale := r.Stale || notes.Stale || lacking && len(read.Batch.Unchanged) > 0 // the sinks may not have those values
	if m.Comparison == 0 && (r.Own != string(read.Next) || r.Lacking != lacking || r.Stale != stale) {
		p.unreported = p.unreported || r.Stale != stale
		r.Own = string(read.Next)
		r.Lacking, r.Stale = lacking, stale
		p.store(r)
	}
}

// settle ends the snapshots, which the log has passed, and looks for reasons to take others. So none interrupts another.
func (p *packer) settle() {
	requests := p.link.Requests()
	for _, m := range p.members {
		r := m.record
		switch {
		case !r.isRead():
			continue
		case m.Comparison != 0:
			p.encoder.Add(m.event(dbcopy.End))
			p.compared[r.Table.ID] = r.Table.Snapshot
			p.outdated = true
		case r.State == filling:
			p.encoder.Add(m.event(dbcopy.End))
			r.State = following
			r.SnapshotMs = max(time.Since(time.UnixMicro(r.Table.Snapshot)).Milliseconds(), 0)
			p.unreported = p.unreported || r.Stale
			p.store(r)
		}
		wanted := requests != p.requests && p.link.Wanted(r.Table)
		if wanted && p.collated[r.Table.ID] { // each cascade may ask again, so the snapshots need their pauses
			wanted = false
			r.Stale = true
			p.unreported = true
			p.store(r)
		}
		p.outdated = p.outdated || r.isDue() || !p.isCompared(r) || wanted
	}
	p.requests = requests
}

// absorb reports whether an error concerns one of the tables, which the next plan then reads again or suspends.
func (p *packer) absorb(err error) bool {
	broken, _ := errors.AsType[*connectors.BrokenError](err)
	blamed, _ := errors.AsType[*connectors.MemberError](err)
	for _, m := range p.members {
		switch {
		case broken != nil && broken.Node == m.Env.Node:
			for _, r := range p.records {
				if r.Definition.ID == m.Definition.ID && m.Comparison == 0 {
					r.Reread = broken.Reason
				}
			}
			return true
		case broken == nil && blamed != nil && blamed.Member == m.index:
			p.fail(m, blamed.Err)
			return true
		}
	}
	return false
}

// fail suspends a table until its definition changes, or the pipeline starts again.
func (p *packer) fail(m *member, err error) {
	m.record.State, m.record.fault = suspended, mergeFaults(err)
	p.failed[m.Definition.ID] = m.record
	p.outdated = true
}
