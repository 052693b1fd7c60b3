package iceberg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/internal/wait"
)

// After maxConflicts in a row, each followed by a pause of up to conflictPause, the table counts as unavailable.
const (
	maxConflicts  = 8
	conflictPause = 50 * time.Millisecond
)

var errConflict = connectors.Transient(errors.New("another writer keeps changing the table"))

// sink commits each delivery as one snapshot.
//
//  1. Every attempt begins by loading the table, and writes only the rows that follow its position.
//  2. The commit that adds the snapshot also moves the position. It requires the snapshot that was loaded.
//  3. So a retry, a successor and a replaced worker commit a delivery once between them.
//  4. No two files ever get one name, and no file is deleted that a commit may have added.
type sink struct {
	*target
	env     connectors.Env
	session *session // nil before the first delivery
	draft   *draft   // of the open delivery, or nil

	garbage  []string // see upkeep.go
	troubled bool     // the last upkeep has failed
}

// Deliver implements connectors.OutboxSink.
func (s *sink) Deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) (err error) {
	if s.session == nil {
		if s.session, err = s.connect(ctx, s.env); err != nil {
			return err
		}
	}
	done, err := s.attempt(ctx, d)
	for n := 1; errors.Is(err, errConflict) && n < maxConflicts && wait.For(ctx, rand.N(conflictPause)) == nil; n++ {
		done, err = s.attempt(ctx, d)
	}
	if errors.Is(err, connectors.ErrTransient) {
		return err
	}
	s.discardDraft()
	s.upkeep(ctx, done.table)
	for _, id := range slices.SortedFunc(maps.Keys(done.rejected), compareRows) {
		rowError(id, done.rejected[id])
	}
	return err
}

// Close implements connectors.OutboxSink.
func (s *sink) Close() error {
	if s.session != nil {
		s.session.Close()
	}
	return nil
}

// outcome is that of an attempt which has succeeded.
type outcome struct {
	table    *catalog.Table // with the delivery; nil if that was held back
	rejected map[connectors.RowID]error
}

func (s *sink) attempt(ctx context.Context, d connectors.Delivery) (outcome, error) {
	loaded, at, err := s.load(ctx, d)
	if err != nil {
		return outcome{}, err
	}
	if at.To >= d.To {
		return s.repeat(ctx, d, loaded, at)
	}
	if err := s.openDraft(d, loaded, at); err != nil {
		return outcome{}, err
	}
	done := outcome{rejected: s.draft.rejected}
	switch err := s.draft.write(ctx); {
	case errors.Is(err, errHeldBack):
		return done, nil
	case errors.Is(err, connectors.ErrOutOfRange) && at.To < d.From:
		return outcome{}, s.broken(ctx, s.lostRows())
	case err != nil:
		return outcome{}, s.session.unlessOutdated(ctx, loaded, err)
	}
	done.table, err = s.commit(ctx, d, loaded)
	return done, err
}

// load returns the table, which it creates if it may, and its position.
func (s *sink) load(ctx context.Context, d connectors.Delivery) (loaded *catalog.Table, at position, err error) {
	if loaded, err = s.session.Load(ctx); err == nil && loaded == nil && !before(d).HasRows() {
		loaded, err = s.createTable(ctx)
	}
	if err != nil {
		return nil, at, err
	}
	at, verdict := s.compare(loaded, before(d))
	if verdict.Broken {
		return nil, at, s.broken(ctx, verdict)
	}
	// A successor may have taken a new UID, and so would not move this position.
	for _, name := range positionProperties(loaded) {
		if other, _ := positionIn(loaded, name); name > positionProperty(d.UID) && other.Pipeline == s.env.Pipeline {
			return loaded, at, s.confirm(ctx)
		}
	}
	return loaded, at, nil
}

func (s *sink) createTable(ctx context.Context) (*catalog.Table, error) {
	if !s.create {
		return nil, s.absent()
	}
	if err := s.session.Client.Create(ctx, s.schema, s.spec, s.properties(), s.location); err != nil {
		return nil, err
	}
	loaded, err := s.session.Load(ctx)
	if err == nil && loaded == nil {
		err = connectors.Transient(fmt.Errorf("the catalog has no table %s after creating it; a view may have that name", s.name))
	}
	return loaded, err
}

// commit adds the draft to the table, and returns the result.
func (s *sink) commit(ctx context.Context, d connectors.Delivery, loaded *catalog.Table) (*catalog.Table, error) {
	draft, property := s.draft, positionProperty(d.UID)
	snapshot, written, err := loaded.WriteSnapshot(ctx, s.session, draft.change)
	if err != nil {
		s.discard(written...)
		return nil, s.session.unlessOutdated(ctx, loaded, err)
	}
	next := position{To: d.To, Pipeline: s.env.Pipeline, Delivery: d.ID(), Snapshot: snapshot.ID, Sequence: snapshot.Sequence,
		Schema: loaded.SchemaID, Rejected: len(draft.rejected), Columns: s.columnsHash(), Fields: draft.binding.ids}
	draft.commits++
	now, err := s.session.Update(ctx, loaded, catalog.Update{Snapshot: snapshot, Branch: table.Main, Property: property, Value: next.String()})
	if !errors.As(err, new(*catalog.Refusal)) {
		return now, err
	}
	// A proxy may have repeated the request, and passed on the refusal of the second. Only the position tells. After
	// a conflict that no change explains, the first may even be in progress still.
	now, loadErr := s.session.Load(ctx)
	if now == nil || now.UUID != loaded.UUID {
		return nil, cmp.Or(loadErr, errConflict)
	}
	settled := changed(loaded, now) || !errors.Is(err, connectors.ErrTransient)
	if at, _ := positionIn(now, property); settled && at.To <= d.To && at.Snapshot != snapshot.ID {
		draft.commits--
		s.discard(written...)
	}
	if changed(loaded, now) {
		return nil, errConflict
	}
	return nil, err
}

// repeat finds the rejected rows of a delivery that the table has. Its schema may have been widened since.
func (s *sink) repeat(ctx context.Context, d connectors.Delivery, loaded *catalog.Table, at position) (outcome, error) {
	if d.From == d.To || at.Rejected == 0 && !d.Resent {
		return outcome{table: loaded}, nil
	}
	b, err := s.bind(cmp.Or(loaded.Schema(at.Schema), loaded.Schema(loaded.SchemaID)), at.Fields)
	if err != nil {
		return outcome{}, err
	}
	rows := s.newInput(d, b, loaded)
	err = rows.findRejected(ctx)
	if unknown := at.Rejected - len(rows.rejected); err == nil && unknown > 0 && !d.Resent {
		s.env.Lose("rejected", int64(unknown), fmt.Sprintf("%s has rejected rows by a schema that it no longer has, so they cannot be named; a rewind writes them again", s.name))
	}
	return outcome{loaded, rows.rejected}, err
}

// broken returns the error for a verdict, unless another worker has taken over and so explains it.
func (s *sink) broken(ctx context.Context, v connectors.Verdict) error {
	return cmp.Or(s.confirm(ctx), s.env.Broken(v))
}

func (s *sink) confirm(ctx context.Context) error {
	if owner, ok := connectors.Service[connectors.Ownership](s.env); ok {
		return owner.Confirm(ctx)
	}
	return nil
}

// unlessOutdated returns err, or errConflict if that is about a missing file of a table that has changed.
func (s *session) unlessOutdated(ctx context.Context, loaded *catalog.Table, err error) error {
	if !errors.As(err, new(missingFile)) {
		return err
	}
	if now, loadErr := s.Load(ctx); now == nil || changed(loaded, now) {
		return cmp.Or(loadErr, errConflict)
	}
	return err
}

// changed reports whether a commit that was planned on one version of a table cannot apply to another.
func changed(a, b *catalog.Table) bool {
	return a.UUID != b.UUID || a.CurrentID != b.CurrentID || a.LastSequence != b.LastSequence || a.SchemaID != b.SchemaID || a.SpecID != b.SpecID
}

func compareRows(a, b connectors.RowID) int {
	return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Row, b.Row))
}
