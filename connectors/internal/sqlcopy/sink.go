package sqlcopy

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// sink implements connectors.OutboxSink with one connection, which it replaces after any failure.
type sink struct {
	*config
	env     connectors.Env
	link    *dbcopy.Link
	id      string // the same in every run; begins the names of its staging tables
	decoder dbcopy.Decoder
	buffer  buffer
	generic genericTypes
	started bool // it has completed a delivery

	// What the database has, while its marker is this one:
	conn      Conn
	marker    Marker
	records   []*record
	audited   time.Time
	spellings spellings

	// By the ID of the source's table:
	known       map[string]history // all of this run, in case the database loses its records
	refusals    map[string]*refusal
	differences map[string]dbcopy.Difference // not yet reported
}

func newSink(c *config, env connectors.Env) *sink {
	id := sha256.Sum256(fmt.Appendf(nil, "%q", []string{env.Pipeline, dbcopy.Owner(env), c.home}))
	return &sink{config: c, env: env, link: dbcopy.LinkOf(env), id: fmt.Sprintf("millrace_%x", id[:8]), spellings: spellings{},
		generic: genericTypes{last: map[string]redeclared{}},
		known:   map[string]history{}, refusals: map[string]*refusal{}, differences: map[string]dbcopy.Difference{}}
}

// Deliver repeats the delivery without each table that the target refuses.
func (s *sink) Deliver(ctx context.Context, d connectors.Delivery, _ func(connectors.RowID, error)) error {
	var events summary
	for {
		a := &attempt{sink: s, delivery: d, summary: &events, catalog: map[string]map[string]*Relation{}}
		reused := s.conn != nil
		err := a.run(ctx)
		if err == nil {
			s.started = true
			s.report()
			return nil
		}
		// The audit of a new connection may explain the failure, as when a table was dropped.
		repeat := ctx.Err() == nil && !errors.Is(err, connectors.ErrTransient) && (reused || s.suspend(ctx, err))
		if errors.Is(err, connectors.ErrOutOfRange) && events.byID != nil { // trimmed between the two readings
			events, repeat = summary{}, true
		}
		_ = s.Close() // which rolls back
		if !repeat {
			return err
		}
	}
}

func (s *sink) Close() error {
	if s.conn != nil {
		s.conn.Close()
	}
	s.conn, s.audited = nil, time.Time{}
	clear(s.spellings)
	return nil
}

// report tells the source and the engine what a delivery has left.
func (s *sink) report() {
	var suspended []dbcopy.Suspension
	s.records = slices.DeleteFunc(s.records, (*record).obsolete)
	for _, r := range s.records {
		if why := r.Suspended; why != nil && !why.BySource && !r.Orphan {
			suspended = append(suspended, dbcopy.Suspension{Schema: r.Source.Schema, Name: r.Source.Name, Reason: why.Reason, Fix: why.Fix, Retrying: s.refusals[r.Source.ID] == nil})
		}
		if r.needsSnapshot() && s.refusals[r.Source.ID] == nil {
			s.link.Ask(r.Source)
		}
	}
	s.link.SetSuspended(suspended)
	for _, d := range s.differences {
		s.link.Compared(s.link.Comparison, d)
	}
	clear(s.differences)
}

// timed applies the timeout. Statements whose time grows with a table have none.
func (s *sink) timed(ctx context.Context, step func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	err := step(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return connectors.Transient(fmt.Errorf("the server has not answered for %v; if it is only slow, raise timeout", s.timeout))
	}
	return err
}
