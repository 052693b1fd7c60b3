package pertable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// maxAttempts bounds those at a delivery that end with ErrChanged, before that shows as an outage.
const maxAttempts = 4

var errNoKey = &connectors.SetupError{Problem: "it has no key, which only an SQL target can do without", Fix: "give it a primary key, or add it to the source's exclude"}

// sink follows the tables of a source.
//
//  1. The copies' States have all that it needs to continue. After any failure it lists them again.
//  2. A State names its last delivery, so a repeat skips the tables that have it.
//  3. No delivery ends before each copy that has missed its rows is Stale. Only a snapshot ends that.
type sink struct {
	Config
	env       connectors.Env
	link      *dbcopy.Link
	decoder   dbcopy.Decoder
	copies    *copies // nil before the first delivery, and after a failure
	progress  *progress
	resumed   bool                  // progress has what the engine has committed
	suspended map[string]suspension // by the table's ID

	known   map[string]*part // for audit, by the table's ID
	waited  map[string]uint  // for retryDue, likewise
	audited time.Time
}

type suspension struct {
	table *dbcopy.Table
	fault *connectors.SetupError
}

func newSink(c Config, env connectors.Env, p *progress) *sink {
	return &sink{Config: c, env: env, link: dbcopy.LinkOf(env), progress: p, suspended: map[string]suspension{},
		known: map[string]*part{}, waited: map[string]uint{}, audited: time.Now()}
}

// Deliver implements connectors.OutboxSink. It has no error rows, since a row of the outbox holds many of a table.
func (s *sink) Deliver(ctx context.Context, d connectors.Delivery, _ func(connectors.RowID, error)) error {
	if !s.resumed {
		s.progress.resume(d)
		s.resumed = true
	}
	if d.From == d.To {
		return s.audit(ctx, d)
	}
	parts, err := divide(ctx, &s.decoder, d)
	if err != nil {
		return err
	}
	if err := s.deliverParts(ctx, d, parts); err != nil || time.Since(s.audited) < auditEvery {
		return err
	}
	return s.audit(ctx, d)
}

func (s *sink) deliverParts(ctx context.Context, d connectors.Delivery, parts []*part) error {
	for n := 1; ; n++ {
		err := s.attempt(ctx, d, parts)
		if err == nil {
			s.report()
			return nil
		}
		_ = s.Close() // it cannot fail
		if n == maxAttempts || !errors.Is(err, ErrChanged) {
			return err
		}
	}
}

// Close implements connectors.OutboxSink.
func (s *sink) Close() error {
	if s.copies != nil {
		s.copies.target.Close()
		s.copies = nil
	}
	return nil
}

func (s *sink) attempt(ctx context.Context, d connectors.Delivery, parts []*part) (err error) {
	if s.copies == nil {
		if s.copies, err = openCopies(ctx, s.Config, s.env, d.UID); err != nil {
			return err
		}
	}
	if err := s.copies.expect(ctx, parts); err != nil {
		return err
	}
	for _, dropped := range []bool{true, false} { // a new table may need a dropped one's name
		for _, p := range parts {
			if p.dropped != dropped {
				continue
			}
			if err := s.deliverPart(ctx, d, p); err != nil {
				return fmt.Errorf("table %s: %w", dbcopy.Display(p.latest.Schema, p.latest.Name), err)
			}
			s.remember(p)
		}
	}
	return nil
}

func (s *sink) deliverPart(ctx context.Context, d connectors.Delivery, p *part) error {
	id := p.latest.ID
	if was, ok := s.suspended[id]; ok && !p.audits && !p.begins && !p.dropped && reflect.DeepEqual(was.table, p.latest) {
		return nil
	}
	if err := s.settle(ctx, p, s.follow(ctx, d, p)); err != nil || !p.dropped {
		return err
	}
	delete(s.suspended, id)
	s.progress.set(id, 0)
	return s.settle(ctx, p, s.copies.drop(ctx, id))
}

// settle turns the fault of one table into a request for a snapshot, or a suspension. It returns any other error.
func (s *sink) settle(ctx context.Context, p *part, err error) error {
	fault, isFault := errors.AsType[*connectors.SetupError](err)
	if !isFault && !errors.Is(err, ErrStale) || errors.Is(err, connectors.ErrTransient) {
		return err
	}
	if saveErr := s.copies.markStale(ctx, p.latest.ID); saveErr != nil {
		return saveErr
	}
	if isFault {
		s.suspended[p.latest.ID] = suspension{p.latest, fault}
	} else if !p.dropped && !p.suspended && (!p.audits || s.retryDue(p.latest.ID)) {
		s.link.Ask(p.latest)
	}
	return nil
}

// follow brings a copy up to the end of its part.
func (s *sink) follow(ctx context.Context, d connectors.Delivery, p *part) error {
	id, t := p.latest.ID, p.table()
	if err := s.copies.place(ctx, p.latest); err != nil {
		return err
	}
	c := s.copies.byID[id]
	switch {
	case t == nil, p.omits, c == nil && p.dropped, p.suspended && p.begins && !p.ends:
		return ErrStale
	case len(t.Key) == 0:
		return errNoKey
	case c != nil && c.State.Delivery == d.ID() && c.State.To == d.To && !p.audits:
		s.progress.set(id, d.To)
	case p.begins && p.continues(p.definitions[0].Table):
		if err := s.begin(ctx, d, p); err != nil {
			return err
		}
	case c == nil:
		return cmp.Or(s.copies.checkFree(s.nameOf(t)), ErrStale)
	case p.begins, c.Lost, !s.continues(c.State, d, p):
		return ErrStale
	default:
		if err := s.write(ctx, d, p, c, c.State.Shape.follow(t, s.copies.keepsDropped())); err != nil {
			return err
		}
	}
	delete(s.suspended, id)
	if p.suspended {
		return ErrStale
	}
	return nil
}

// continues reports whether a copy can take a part that has no snapshot.
func (s *sink) continues(state State, d connectors.Delivery, p *part) bool {
	restored := state.To > d.From || state.To < s.progress.get(p.latest.ID) // the log, or the target
	return !state.Stale && !restored && p.continues(state.Source)
}

// begin writes a part that starts with a snapshot.
func (s *sink) begin(ctx context.Context, d connectors.Delivery, p *part) error {
	c, err := s.copies.obtain(ctx, p.table())
	if err != nil {
		return err
	}
	shape := c.State.shown().follow(p.table(), s.copies.keepsDropped())
	for i, column := range shape.Columns {
		shape.Columns[i].Fitted = column.Fitted && !slices.Contains(c.State.Misfits, column.Def.ID)
	}
	if shape.Dropped() == nil || shape.sameKey(c.State.shown()) {
		return s.write(ctx, d, p, c, shape)
	}
	// Only the old key tells to which rows the values of dropped columns belong. So they stay in the old table.
	if err := s.copies.retire(ctx, c); err != nil {
		return err
	}
	return s.begin(ctx, d, p)
}

func (s *sink) write(ctx context.Context, d connectors.Delivery, p *part, c *Copy, shape Shape) error {
	next := c.State
	next.Source, next.Shape = p.table(), shape
	next.Names, next.Stale = []Name{c.Name}, false
	if p.begins {
		next.Before = new(c.State.shown())
	}
	if p.ends {
		next.Before, next.Misfits = nil, nil
	}
	onlyRows := !p.clears && p.removals == nil && next.String() == c.State.String()
	if onlyRows && len(p.sizes) == 0 {
		return nil
	}
	if !onlyRows || !s.Idempotent || d.Opened.Sub(next.Opened) >= recordEvery {
		next.Delivery, next.To = d.ID(), d.To
		next.Opened = d.Opened.UTC()
	}
	step := &Step{Copy: *c, Next: next, Begins: p.begins, Clears: p.clears, part: p, delivery: d, copies: s.copies}
	if err := step.planRemovals(); err != nil {
		return err
	}
	err := s.copies.target.Write(ctx, step)
	if misfit, ok := errors.AsType[*MisfitError](err); ok {
		return s.unfit(ctx, c, misfit)
	}
	if err != nil {
		return err
	}
	c.State, c.Lost = step.Next, false
	s.progress.set(p.latest.ID, next.To)
	return nil
}

// unfit makes a column text from the next snapshot on, and returns ErrStale to get one.
func (s *sink) unfit(ctx context.Context, c *Copy, misfit *MisfitError) error {
	next := c.State
	next.Stale = true
	next.Misfits = append(slices.Clip(next.Misfits), misfit.Column.Def.ID)
	if err := s.copies.save(ctx, c, next); err != nil {
		return err
	}
	if logger := s.env.Logger; logger != nil {
		logger.Warn(fmt.Sprintf("sink %s: %s is read again, and a column becomes text so that it loses nothing: %v; "+
			"for numbers, correct such values and give the source's column a precision and scale, as in numeric(38, 10)", s.env.Node, c.Name, misfit))
	}
	return ErrStale
}

func (s *sink) report() {
	var all []dbcopy.Suspension
	for _, id := range slices.Sorted(maps.Keys(s.suspended)) {
		t, fault := s.suspended[id].table, s.suspended[id].fault
		all = append(all, dbcopy.Suspension{Schema: t.Schema, Name: t.Name, Reason: fault.Problem, Fix: fault.Fix})
	}
	s.link.SetSuspended(all)
}
