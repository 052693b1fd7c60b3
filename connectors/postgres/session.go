package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// sessionSettings fix the text of values, and turn off the time-outs that would end a long snapshot.
var sessionSettings = strings.ReplaceAll(pg.LocalSettings, "SET LOCAL", "SET") + `; SELECT pg_catalog.set_config(name, '0', false)
FROM pg_catalog.pg_settings WHERE name IN ('statement_timeout', 'lock_timeout', 'transaction_timeout', 'idle_session_timeout', 'idle_in_transaction_session_timeout')`

// queryTimeout bounds the queries that take no time on a healthy server.
const queryTimeout = 30 * time.Second

func (c *config) connect(ctx context.Context, s pg.Session) (*pg.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	conn, err := c.Connect(ctx, s)
	if err == nil {
		err = conn.Run(ctx, sessionSettings)
	}
	if err == nil && conn.ParameterStatus("server_encoding") == "SQL_ASCII" {
		// Such a server converts nothing, but would end the stream at text that is not UTF-8. That is an error row instead.
		err = conn.Run(ctx, "SET client_encoding = SQL_ASCII")
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// session reads from a position until its first error.
type session struct {
	*source
	reader      *reader
	application string // of its connections: the same for all workers of a pipeline, and for no others
	slot        string

	catalog     *pg.Conn // the watcher's, once that runs
	replication *pg.Conn
	work        *pg.Conn // for the snapshot and its ranges; nil while there is no need

	// These do not change once the watcher runs.
	facts  *facts
	origin origin
	start  lsn // of the stream
	fields []field
	key    []int // the indexes of the fields that identify a row, in the primary key's order

	pos   position // after the rows in chunk
	chunk *chunk

	verified atomic.Uint64 // the committed LSN, as of before the last verification
	head     atomic.Uint64 // the end of the server's log, as last seen
	tasks    sync.WaitGroup
	fail     context.CancelCauseFunc
}

func (s *session) run(ctx context.Context) error {
	ctx, s.fail = context.WithCancelCause(ctx)
	s.fail(s.read(ctx))
	s.tasks.Wait()
	err := context.Cause(ctx)
	s.close()
	return err
}

func (s *session) read(ctx context.Context) error {
	if until := s.reader.until; until != nil {
		return s.replay(ctx, *until)
	}
	if err := s.open(ctx); err != nil {
		return err
	}
	published, err := s.prepare(ctx)
	if err != nil {
		return err
	}
	s.selectFields()
	snapshotAt, err := s.establish(ctx, published)
	if err != nil {
		return err
	}
	if err := s.nextChunk(ctx); err != nil {
		return err
	}
	s.reader.connected.Store(true)
	s.env.Health().Outage(nil)
	s.tasks.Go(func() { s.fail(s.watch(ctx)) })
	if s.pos.Snapshot {
		if err := s.readSnapshot(ctx, snapshotAt); err != nil {
			return err
		}
	}
	return s.readStream(ctx)
}

// open connects, and ends the sessions of earlier workers.
func (s *session) open(ctx context.Context) (err error) {
	s.slot, s.application = s.names.slot, s.names.slot
	owner, owned := connectors.Service[connectors.Ownership](s.env)
	if owned = owned && !s.names.temporary; owned {
		uid, err := owner.UID(ctx)
		if err != nil {
			return connectors.Transient(err)
		}
		s.application = "millrace " + uid.String()
	}
	if s.catalog, err = s.connect(ctx, s.application, false); err != nil {
		s.held.release() // or a server that shuts down would wait for its confirmation
		return err
	}
	if owned {
		if err := s.evict(ctx); err != nil {
			return err
		}
	}
	if s.replication, err = s.connect(ctx, s.application, true); err != nil || !s.names.temporary {
		return err
	}
	return s.copyHeldSlot(ctx)
}

// prepare compares the server with the position and the declaration. published is set if it had to create
// the publication.
func (s *session) prepare(ctx context.Context) (published bool, err error) {
	verify := func() (err error) {
		s.facts, err = s.verify(ctx, s.catalog, s.pos.Origin, func() lsn { return s.pos.LSN })
		return err
	}
	if err := verify(); err != nil {
		return false, err
	}
	if published = s.facts.publication == nil; published {
		if err := s.createPublication(ctx); err != nil {
			return false, err
		}
		if err := verify(); err != nil {
			return false, err
		}
	}
	if s.origin, err = s.identify(ctx); err != nil {
		return false, err
	}
	return published, s.awaitSlot(ctx)
}

func (s *session) selectFields() {
	key := s.rowKey(s.facts)
	names, padded := s.columns(key...), s.decidePadding()
	for _, name := range names {
		s.fields = append(s.fields, field{Column: *s.facts.table.Column(name), key: slices.Contains(s.config.key, name), padded: padded})
	}
	for _, name := range key {
		s.key = append(s.key, slices.Index(names, name))
	}
}

// establish creates the slot if there is no position yet, and begins a snapshot if one is to be read.
func (s *session) establish(ctx context.Context, published bool) (snapshotAt lsn, err error) {
	if !s.pos.started() {
		s.pos.Snapshot = s.snapshot
	}
	switch {
	case s.facts.slot == nil:
		snapshotAt, err = s.createSlot(ctx)
	case s.pos.Snapshot, published: // the slot cannot decode what is older than its publication
		snapshotAt, err = s.laterSnapshot(ctx)
	default:
		snapshotAt = s.facts.slot.Confirmed
	}
	if !s.pos.started() || s.pos.Snapshot && len(s.pos.Ranges) == 0 && s.pos.Unkeyed == nil {
		s.pos.LSN = snapshotAt
	}
	s.pos.Version, s.pos.Origin, s.start = positionVersion, s.origin, s.pos.LSN
	return snapshotAt, err
}

// worker returns the connection for the snapshot and its ranges.
func (s *session) worker(ctx context.Context) (conn *pg.Conn, err error) {
	if s.work == nil {
		s.work, err = s.connect(ctx, s.application, false)
	}
	return s.work, err
}

// beginRow adds a row to the chunk. Its values follow.
//
// A table keeps the row with the latest timestamp, so its timestamps must not descend. The server's times do: a
// snapshot learns its time only after its LSN, and the clock may be set back.
func (s *session) beginRow(op op, time int64, commit lsn) {
	r := row{op: op, offset: s.pos.Offset, time: time, timestamp: time, commit: commit}
	s.pos.Offset, s.pos.Time = s.pos.Offset+1, max(s.pos.Time, time)
	if until := s.reader.until; until != nil {
		r.offset, r.timestamp = min(r.offset, until.Offset-1), until.Time
	} else if s.mode == asTable {
		r.timestamp = s.pos.Time
	}
	s.chunk.begin(r)
}

// send passes the chunk to Read, and waits for an empty one.
func (s *session) send(ctx context.Context, p progress) error {
	s.pos.dropPassedRanges()
	p.next = s.pos.encode()
	s.chunk.progress = p
	select {
	case s.reader.filled <- s.chunk:
		s.chunk, s.reader.sent = nil, s.pos
		return s.nextChunk(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *session) nextChunk(ctx context.Context) error {
	select {
	case s.chunk = <-s.reader.free:
		s.chunk.reset(s.fields)
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *session) close() {
	if s.chunk != nil {
		s.reader.free <- s.chunk
	}
	s.catalog.Close()
	s.work.Close()
	if held, _ := s.held.get(); held != s.replication {
		s.replication.Close()
	}
}

// confirmOwnership fails, like an outage, if another worker has taken over. The engine then closes the reader.
// A replay cannot ask, since the pipeline commits nothing meanwhile.
func (s *session) confirmOwnership(ctx context.Context) error {
	if owner, ok := connectors.Service[connectors.Ownership](s.env); ok && s.reader.until == nil {
		if err := owner.Confirm(ctx); err != nil {
			return connectors.Transient(fmt.Errorf("confirm that this worker still runs the pipeline: %w", err))
		}
	}
	return nil
}

// gap returns the error for changes that can no longer be read.
func (s *session) gap(ctx context.Context, cause error) error {
	if err := s.confirmOwnership(ctx); err != nil { // a successor moves the slot too
		return err
	}
	fix := "to start over, run `millrace cleanup`, and then the pipeline under another name"
	switch _, column := errors.AsType[columnError](cause); {
	case s.names.temporary:
		fix = "a run without --data has only a temporary slot, so start it again"
	case column && s.replayable():
		fix = "remove it from the schema, and run with --rebuild-state " + s.env.Node
	case column:
		fix = "to continue, remove it from the schema; or, " + fix
	}
	return gapError{fmt.Errorf("%w; %s", cause, fix)}
}

// verify reads the catalog. It fails if that does not suit the declaration, or if the changes of an origin
// from an LSN on cannot all be read. That LSN is asked for afterwards, since a confirmation may move it meanwhile.
// The zero origin stands for a first start.
func (s *session) verify(ctx context.Context, conn *pg.Conn, o origin, from func() lsn) (*facts, error) {
	f, err := s.inspect(ctx, conn, s.slot, s.names.publication)
	switch {
	case err != nil:
		return nil, err
	case f.Standby:
		return nil, connectors.Transient(errors.New("the server is a standby"))
	case o.Slot != "" && o.Slot != s.names.slot:
		return nil, fault("the source has been reading the replication slot "+o.Slot+", not "+s.names.slot, "set slot: "+o.Slot)
	case o.Slot != "":
		if err := f.continues(o, from(), s.columns()); err != nil {
			return nil, s.gap(ctx, err)
		}
	}
	return f, s.faults(f)
}
