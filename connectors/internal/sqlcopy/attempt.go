package sqlcopy

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
)

// auditEvery is how long a loss in a table without changes can go unnoticed.
const auditEvery = time.Minute

// attempt is one try at a delivery.
type attempt struct {
	*sink
	delivery connectors.Delivery
	summary  *summary // shared by the attempts that follow a refusal

	audits bool
	lost   bool // the database is not at any offset that the outbox has

	scanning time.Duration // see maxScanning

	jobs    []*job
	byID    map[string]*job
	catalog map[string]map[string]*Relation // the schemas that were needed so far
}

// job is a table that an attempt deals with.
type job struct {
	*record
	*history
}

func (a *attempt) run(ctx context.Context) error {
	if err := a.timed(ctx, a.lock); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{a.locate, a.audit, a.assign, a.migrate, a.transact, a.tidy, a.saveAll} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return a.timed(ctx, a.conn.Unlock)
}

func (a *attempt) lock(ctx context.Context) (err error) {
	if a.conn == nil {
		if a.conn, err = a.connect(ctx, a.env, a.home); err != nil {
			return err
		}
		if _, err := a.conn.Check(ctx); err != nil {
			return err
		}
		if err := a.conn.Prepare(ctx, Name{a.home, RecordsTable}, recordColumns); err != nil {
			return err
		}
		if err := a.chooseTypes(ctx); err != nil {
			return err
		}
	}
	expected := a.marker
	a.marker, err = a.conn.Lock(ctx, a.id)
	if a.marker != expected {
		clear(a.spellings)
	}
	a.audits = a.marker != expected || a.delivery.From == a.delivery.To || time.Since(a.audited) >= auditEvery
	return err
}

// locate summarizes the events that the database lacks. They begin before the delivery if it has lost commits.
func (a *attempt) locate(ctx context.Context) error {
	d, m := a.delivery, a.marker
	switch {
	case m == Marker{} && d.From > d.Start:
		return a.startOver(ctx, "the target has no record of the earlier deliveries")
	case m.Outbox != d.UID.String():
		return a.startOver(ctx, "")
	case !d.Resent && (m.Delivered > d.To || m.Delivered > d.From && m.Nonce != d.Nonce):
		return a.startOver(ctx, "the target is ahead of the log, which was restored from a backup")
	}
	err := a.summarize(ctx, m.Delivered)
	if m.Delivered < d.From && errors.Is(err, connectors.ErrOutOfRange) {
		return a.startOver(ctx, "the target lacks changes that are no longer in the outbox, as after a restore")
	}
	return err
}

// startOver handles a marker that the delivery cannot follow, unless this worker's successor has written it.
func (a *attempt) startOver(ctx context.Context, warning string) error {
	if owner, ok := connectors.Service[connectors.Ownership](a.env); ok {
		if err := owner.Confirm(ctx); err != nil {
			return err
		}
	}
	if warning != "" {
		sqlsink.Warn(a.env, "%s; all tables are read again", warning)
	}
	a.lost, a.audits = true, true
	return a.summarize(ctx, a.delivery.From)
}

// transact changes the rows, the records and the marker together.
func (a *attempt) transact(ctx context.Context) error {
	if err := a.ownTransaction(ctx, "BEGIN"); err != nil {
		return err
	}
	if err := a.applyEvents(ctx); err != nil {
		return err
	}
	if err := a.each(ctx, a.conclude); err != nil {
		return err
	}
	return a.timed(ctx, a.commit)
}

func (a *attempt) commit(ctx context.Context) error {
	if err := a.saveAll(ctx); err != nil {
		return err
	}
	if d := a.delivery; a.lost || a.marker.Delivered < d.To {
		a.marker = Marker{d.UID.String(), d.To, d.Nonce}
	}
	// Since even a repeat writes, its commit waits for the synchronous standbys to have the first.
	if err := a.conn.MoveMarker(ctx, a.id, a.marker); err != nil {
		return err
	}
	return a.ownTransaction(ctx, "COMMIT")
}

// ownTransaction begins or commits that of the rows, where Lock and Unlock cannot.
func (a *attempt) ownTransaction(ctx context.Context, sql string) error {
	if a.conn.TransactionalDDL() {
		return nil
	}
	return a.conn.Run(ctx, sql)
}

func (a *attempt) saveAll(ctx context.Context) error {
	for _, j := range a.jobs {
		if err := a.save(ctx, j.record); err != nil {
			return err
		}
	}
	return nil
}

// each takes all tables that are not refused through one step after the other.
func (a *attempt) each(ctx context.Context, steps ...func(context.Context, *job) error) error {
	for _, step := range steps {
		for _, j := range a.jobs {
			if j.Orphan || a.refusals[j.Source.ID] != nil {
				continue
			}
			if err := step(ctx, j); err != nil {
				return j.blame(err)
			}
		}
	}
	return nil
}
