package sqlcopy

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// lookup returns what the catalog has under a name, or nil.
func (a *attempt) lookup(ctx context.Context, name Name) (_ *Relation, err error) {
	if a.catalog[name.Schema] == nil {
		a.catalog[name.Schema], err = a.conn.Catalog(ctx, name.Schema)
	}
	return a.catalog[name.Schema][name.Table], err
}

// audit reads the records, and corrects them by the catalog.
func (a *attempt) audit(ctx context.Context) error {
	if !a.audits {
		return nil
	}
	a.audited = time.Now()
	if err := a.timed(ctx, a.loadRecords); err != nil {
		return err
	}
	for _, r := range a.records {
		if err := a.auditRecord(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

func (a *attempt) auditRecord(ctx context.Context, r *record) (err error) {
	needed := r.needsSnapshot()
	for _, t := range r.tables() {
		if *t, err = a.auditTable(ctx, *t); err != nil {
			return err
		}
	}
	if a.lost {
		r.Orphan = true
		r.halt()
	}
	if !needed && r.needsSnapshot() {
		sqlsink.Warn(a.env, "%s was dropped, restored or altered in the target; the table is read again", r.Target)
	}
	if a.link.TakesOver && !a.started && r.Copy != nil { // --rebuild-state names the sink
		r.Copy.Doubtful = true
	}
	if a.link.Comparison == 0 {
		r.Compared = nil
	}
	target, err := a.describeTarget(ctx, r)
	if why := a.refusals[r.Source.ID]; why != nil && why.target != "" && why.target != target {
		delete(a.refusals, r.Source.ID)
	}
	return err
}

// auditTable returns a table as it really is, or nil.
func (a *attempt) auditTable(ctx context.Context, t *table) (*table, error) {
	if t == nil {
		return nil, nil
	}
	if t.Next != nil {
		found, err := a.lookup(ctx, t.Next.Name)
		if err != nil {
			return nil, err
		}
		if found != nil && found.Version == t.Next.Version {
			t = t.Next
		}
		t.Next = nil
	}
	found, err := a.lookup(ctx, t.Name)
	if found == nil {
		return nil, err
	}
	t.observe(found)
	return t, nil
}

// assign makes a job of each table that has events, and in an audit of all.
func (a *attempt) assign(context.Context) error {
	a.byID = map[string]*job{}
	for _, r := range a.records {
		if h := a.summary.byID[r.Source.ID]; h != nil && !r.Orphan {
			a.addJob(r, h)
		} else if a.audits {
			a.addJob(r, &history{last: r.Source, dropped: r.Dropped})
		}
	}
	histories := slices.Clone(a.summary.histories)
	if a.audits {
		for _, id := range slices.Sorted(maps.Keys(a.known)) {
			histories = append(histories, new(a.known[id]))
		}
	}
	for _, h := range histories {
		if a.byID[h.last.ID] == nil {
			a.addJob(a.recordFor(h.last), h)
		}
	}
	return nil
}

func (a *attempt) addJob(r *record, h *history) {
	j := &job{r, h}
	a.jobs = append(a.jobs, j)
	if r.Orphan {
		return
	}
	a.byID[h.last.ID] = j
	r.Source, r.Dropped = h.last, h.dropped
	if why := a.refusals[h.last.ID]; why != nil {
		r.Suspended = &why.suspension
		r.halt()
	}
}

// recordFor returns the record of a table that has none under its ID: an orphan whose copy has its name, or a new one.
func (a *attempt) recordFor(source *dbcopy.Table) *record {
	name := a.nameOf(source)
	for _, r := range a.records {
		if r.Orphan && r.Copy != nil && r.Copy.Name == name {
			r.Orphan, r.Suspended = false, nil
			r.Copy.ByName, r.Target = true, name
			a.jobs = slices.DeleteFunc(a.jobs, func(j *job) bool { return j.record == r })
			return r
		}
	}
	r := &record{Version: recordVersion, id: rand.Text()}
	a.records = append(a.records, r)
	return r
}
