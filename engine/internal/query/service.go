// Package query reads a running pipeline's tables and open windows by key. It resolves the names in
// the pipeline file, parses keys, and queues each request to the task that owns the key. It knows no
// verb, and nothing of HTTP or logins.
package query

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators"
)

// The sizes of a page, in rows.
const (
	DefaultPageRows = 100
	MaxPageRows     = 1000
)

// The most requests that may wait. A task answers that many look-ups after one epoch of the default length.
const (
	maxGets  = 1024
	maxScans = 64
)

// pollEvery is how often a request looks for the tasks of a pipeline that is replacing them.
const pollEvery = 5 * time.Millisecond

// Rows is the answer to a look-up or a page of a scan.
type Rows struct {
	Rows  []json.RawMessage // objects, as a sink with the format json writes them; never nil
	Epoch uint64            // the committed epoch whose state they show
	Next  string            // the cursor of a scan's next page, or "" after the last
	// Truncated is set if a key has more than 10,000 rows or 32 MiB. The key's further rows are left out.
	Truncated bool
}

// Service answers reads. It is safe for concurrent use.
//
// Reading the store from another goroutine would see the open epoch's writes, and the disk alone lags
// and mixes epochs. So the task that owns a key does the reading, at a moment when its state equals the
// last commit.
//
//  1. An answer shows exactly one committed epoch.
//  2. A worker answers nothing for a shard that it may have lost.
//  3. Requests change no state, and a busy task gives them a bounded share of its time.
//  4. A request outlives an abort, as long as its shard continues to run here.
type Service struct {
	// Locate, if not nil, returns the owner of a state partition, or nil if that is this worker. Set it
	// before the first read.
	Locate func(partition int32) *Owner

	graph       *dsl.Graph
	status      func() monitor.Status
	catalog     func() *catalog
	gets, scans chan struct{} // semaphores
	sessions    sync.Map      // shard number to *session
}

// Stage is the tasks of a keyed operator.
type Stage struct {
	Queues []*Queue // by task
	Owner  []int32  // the task of each state partition, or -1 if another shard has it
}

// session is the period, from Open to Close, in which one set of a shard's tasks answers requests.
type session struct {
	stages map[*dsl.Node]Stage
	epoch  func() uint64
	lost   func() bool
}

// NewService returns a service that has no tasks yet. It calls status to explain to callers why no task answers.
func NewService(g *dsl.Graph, status func() monitor.Status) *Service {
	return &Service{graph: g, status: status, catalog: sync.OnceValue(func() *catalog { return newCatalog(g) }),
		gets: make(chan struct{}, maxGets), scans: make(chan struct{}, maxScans)}
}

// Open directs requests to a shard's tasks, until Close. epoch returns the number of the last commit,
// and lost reports whether the worker may have lost the shard.
func (s *Service) Open(shard int, stages map[*dsl.Node]Stage, epoch func() uint64, lost func() bool) {
	opened := &session{stages, epoch, lost}
	opened.eachQueue(func(q *Queue) { q.attach(opened) })
	s.sessions.Store(shard, opened)
}

// Close stops directing requests to a shard's tasks. Waiting requests are retried. It may be called twice.
func (s *Service) Close(shard int) {
	if closed, ok := s.sessions.LoadAndDelete(shard); ok {
		closed.(*session).eachQueue(func(q *Queue) { q.attach(nil) })
	}
}

func (s *session) eachQueue(do func(*Queue)) {
	for _, stage := range s.stages {
		for _, q := range stage.Queues {
			do(q)
		}
	}
}

// Tables lists the readable tables.
func (s *Service) Tables() []Table { return slices.Clone(s.catalog().list) }

// Table describes one table.
func (s *Service) Table(name string) (Table, error) {
	t, err := s.catalog().find(name)
	if err != nil {
		return Table{}, err
	}
	return t.Table, nil
}

// Get returns the rows of a key.
func (s *Service) Get(ctx context.Context, name string, values []KeyValue) (Rows, error) {
	t, err := s.catalog().find(name)
	if err != nil {
		return Rows{}, err
	}
	key, partition, err := t.encodeKey(values, s.graph.Zone, s.partitions())
	if err != nil {
		return Rows{}, err
	}
	return s.readAtOwner(ctx, t, partition, s.gets, func(stage Stage) (Rows, error) {
		p := &page{}
		epoch, err := stage.Queues[stage.Owner[partition]].do(ctx, false, s.taskFunc(t, p, func(r *taskRead, _ time.Time) error { return r.key(partition, key) }))
		if err != nil {
			return Rows{}, err
		}
		return p.answer(epoch), nil
	})
}

// Scan returns the page that begins at a cursor.
func (s *Service) Scan(ctx context.Context, name, cursor string, limit int) (Rows, error) {
	t, err := s.catalog().find(name)
	if err != nil {
		return Rows{}, err
	}
	at, err := t.position(cursor, s.partitions())
	if err != nil {
		return Rows{}, err
	}
	if limit <= 0 {
		limit = DefaultPageRows
	}
	return s.readAtOwner(ctx, t, at.partition, s.scans, func(stage Stage) (Rows, error) {
		return s.scan(ctx, t, stage, page{limit: min(limit, MaxPageRows), at: at})
	})
}

// scan fills a page. It waits for the first task only, and continues while tasks answer at once and
// from the same epoch. It ends before a partition of another shard, to which the cursor then leads.
func (s *Service) scan(ctx context.Context, t *table, stage Stage, p page) (Rows, error) {
	var epoch uint64
	for first := true; p.at.partition < s.partitions() && !p.full(); first = false {
		task, end := stage.Owner[p.at.partition], p.at.partition
		if task < 0 {
			break
		}
		for end < s.partitions() && stage.Owner[end] == task {
			end++
		}
		q, longer := stage.Queues[task], p
		if !first && !q.idle.Load() {
			break
		}
		seen, err := q.do(ctx, true, s.taskFunc(t, &longer, func(r *taskRead, deadline time.Time) error { return r.scan(end, deadline) }))
		if err != nil {
			return Rows{}, err
		}
		if !first && seen != epoch {
			break
		}
		p, epoch = longer, seen
	}
	rows := p.answer(epoch)
	if p.at.partition < s.partitions() {
		rows.Next = t.cursor(p.at)
	}
	return rows, nil
}

func (s *Service) partitions() int32 { return int32(s.graph.Options.StatePartitions) }

func (p *page) answer(epoch uint64) Rows {
	return Rows{Rows: append([]json.RawMessage{}, p.rows...), Epoch: epoch, Truncated: p.truncated}
}

// readAtOwner acquires a slot in the semaphore places, and calls read with the stage that owns a state partition. It
// retries while the tasks are being replaced.
func (s *Service) readAtOwner(ctx context.Context, t *table, partition int32, places chan struct{}, read func(Stage) (Rows, error)) (Rows, error) {
	select {
	case places <- struct{}{}:
		defer func() { <-places }()
	default:
		return Rows{}, errorf(ErrBusy, t.Name, "cannot read %s: %d such requests are waiting already; try again shortly", t.Name, cap(places))
	}
	for ctx.Err() == nil {
		open, lost := s.sessionOf(t, partition)
		if open != nil {
			if rows, err := read(open.stages[t.store]); !errors.Is(err, errClosed) {
				return rows, err
			}
		}
		if err := s.whyNotHere(t, partition, lost); err != nil {
			return Rows{}, err
		}
		_ = wait.For(ctx, pollEvery) // the loop checks ctx
	}
	return Rows{}, ctx.Err()
}

// sessionOf returns the session that answers for a partition, or nil. lost is set if the partition's shard is still
// open, although the worker may have lost it.
func (s *Service) sessionOf(t *table, partition int32) (_ *session, lost bool) {
	for _, open := range s.sessions.Range {
		switch open := open.(*session); {
		case open.stages[t.store].Owner[partition] < 0:
		case open.lost():
			lost = true
		default:
			return open, false
		}
	}
	return nil, lost
}

// whyNotHere explains why no task of this worker has a partition, or returns nil if a task is about to get it.
func (s *Service) whyNotHere(t *table, partition int32, lost bool) error {
	status := s.status()
	if lost && status == monitor.StatusRunning { // a shard that cannot reach the log can take long to end
		status = monitor.StatusRetrying
	}
	if s.Locate != nil && !monitor.Final(status) {
		if owner := s.Locate(partition); owner != nil {
			return errOtherWorker(t.Name, status, owner)
		}
	}
	if status != monitor.StatusRunning {
		return unavailable(t.Name, status)
	}
	return nil
}

// taskFunc returns the function that a task runs to read into p. An error or a panic in it fails the request, not the
// pipeline.
func (s *Service) taskFunc(t *table, p *page, read func(r *taskRead, deadline time.Time) error) func(operators.Operator, time.Time) error {
	return func(op operators.Operator, deadline time.Time) (err error) {
		defer func() {
			if cause := recover(); cause != nil {
				err = fmt.Errorf("panic: %v", cause)
			}
			if err != nil {
				err = errors.New(s.graph.Hide(fmt.Sprintf("read %s: %v", t.Name, err)))
			}
		}()
		r := &taskRead{page: p, table: t, hide: s.graph.Hide}
		if err = r.open(op); err == nil {
			err = read(r, deadline)
		}
		return errors.Join(err, r.close())
	}
}
