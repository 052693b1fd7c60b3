package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

var errDown = connectors.Transient(errors.New("the target is down"))

// remote is the target of the sink verb `remote`. It is a database that moves a marker along with the
// rows, and rejects those that contain "13". It also checks what the engine promises to every sink: each
// attempt at a delivery has the same rows, and a delivery begins where the last one ended.
type remote struct {
	t      *testing.T
	before atomic.Pointer[func(context.Context, connectors.Delivery) error] // each attempt
	after  atomic.Pointer[func() error]                                     // each attempt that the target has taken
	open   atomic.Int32                                                     // sinks that are not closed

	mu         sync.Mutex
	markers    map[string]int64    // by UID and partition
	deliveries map[string][]string // by ID
	rows       []string
	table      map[string]string // by the first column
	uids       map[connectors.UID]bool
}

func newRemote(t *testing.T) *remote {
	return &remote{t: t, markers: map[string]int64{}, deliveries: map[string][]string{}, table: map[string]string{}, uids: map[connectors.UID]bool{}}
}

// newRemoteSite returns a site whose files can use the verb.
func newRemoteSite(t *testing.T) (*site, *remote) {
	s := newSite(t)
	return s, s.addRemote()
}

func (s *site) addRemote() *remote {
	r := newRemote(s.t)
	s.verbs = &connectors.Registry{}
	s.must(errors.Join(s.verbs.AddSource(topic.SourceSpec), s.verbs.AddSink(topic.SinkSpec), s.verbs.AddSink(r.spec())))
	return r
}

func (r *remote) spec() *connectors.SinkSpec {
	fields := []spec.Field{
		{Name: "target", Type: spec.String, Default: "t"}, {Name: "layout", Type: spec.String, Default: "l"}, {Name: "url", Type: spec.String, Default: "u"},
		{Name: "writers", Type: spec.Int, Default: "1"}, {Name: "rows", Type: spec.Int, Default: "0"}, {Name: "backlog", Type: spec.Int, Default: "0"},
		{Name: "every", Type: spec.Duration, Default: "0s"},
	}
	return &connectors.SinkSpec{Name: "remote", Tables: true, Fields: fields, Plan: func(in connectors.SinkInput) (*connectors.SinkPlan, error) {
		c := in.Config.Values
		return &connectors.SinkPlan{Target: c["target"].Text, Outbox: &connectors.OutboxPlan{
			Writers: int(c["writers"].Int), MaxRows: c["rows"].Int, MaxBacklog: c["backlog"].Int, Every: c["every"].Duration, Layout: c["layout"].Text, New: r.newSink,
		}}, nil
	}}
}

func (r *remote) newSink(connectors.Env) (connectors.OutboxSink, error) {
	r.open.Add(1)
	return r, nil
}

func (r *remote) Close() error {
	r.open.Add(-1)
	return nil
}

// fail makes every attempt fail with err before it has read anything; nil ends that.
func (r *remote) fail(err error) {
	r.before.Store(new(func(context.Context, connectors.Delivery) error { return err }))
}

func (r *remote) Deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) error {
	if before := r.before.Load(); before != nil {
		if err := (*before)(ctx, d); err != nil {
			return err
		}
	}
	var rows []string
	for b, err := range d.Batches(ctx) {
		if err != nil {
			return err
		}
		for i := range b.Selected() {
			if row := changeText(b.Batch, i); strings.Contains(row, "13") {
				rowError(connectors.RowID{Offset: b.Offset, Row: i}, errors.New("unlucky"))
			}
			rows = append(rows, changeText(b.Batch, i))
		}
	}
	r.apply(d, rows)
	if after := r.after.Load(); after != nil {
		return (*after)()
	}
	return nil
}

// changeText returns a row's values, after "-" if it is a delete.
func changeText(b *columnar.Batch, i int32) string {
	if b.Back != nil && b.Back[i] {
		return "-" + rowText(b, i)
	}
	return rowText(b, i)
}

func (r *remote) apply(d connectors.Delivery, rows []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if first, repeat := r.deliveries[d.ID()]; repeat {
		if !slices.Equal(first, rows) {
			r.t.Errorf("delivery %s had the rows %v, and now has %v", d.ID(), first, rows)
		}
		return
	}
	partition := fmt.Sprint(d.UID, d.Partition)
	if at := cmp.Or(r.markers[partition], d.Start); at != d.From || len(rows) == 0 {
		r.t.Errorf("delivery %s has %d rows, and the last one ended at %d", d.ID(), len(rows), at)
	}
	r.markers[partition], r.deliveries[d.ID()], r.uids[d.UID] = d.To, rows, true
	for _, row := range rows {
		key, _, _ := strings.Cut(row, " ")
		if deleted, ok := strings.CutPrefix(key, "-"); ok {
			delete(r.table, deleted)
		} else if !strings.Contains(row, "13") {
			r.rows, r.table[key] = append(r.rows, row), row
		}
	}
}

// got returns the rows in the order of their arrival.
func (r *remote) got() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.rows)
}

// latest returns the rows of a table, sorted.
func (r *remote) latest() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Values(r.table))
}

// sizes returns the number of rows of each delivery, in the order of their IDs.
func (r *remote) sizes() (sizes []int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(r.deliveries)) {
		sizes = append(sizes, len(r.deliveries[id]))
	}
	return sizes
}

// expectRows waits for as many rows as it is given, and compares them.
func (s *site) expectRows(r *remote, want ...int) {
	s.t.Helper()
	testwait.Until(s.t, "the rows", func() bool { return len(r.got()) >= len(want) })
	if got := r.got(); fmt.Sprint(got) != fmt.Sprint(want) {
		s.t.Fatalf("the target has %v, want %v", got, want)
	}
}

// outboxRecord returns the committed record of the first partition of sink o.
func (s *site) outboxRecord(w *worker) committed.OutboxProgress {
	s.t.Helper()
	found, err := committed.NewLog(s.client, plan.New(w.options.Graph), false, w.options.Logger).Preview().RecoveryScan(s.t.Context(), committed.ResumePolicy{})
	s.must(err)
	if box, ok := found.Recorded.Epoch.Outboxes["o"]; ok {
		return box.Partitions[0]
	}
	return committed.OutboxProgress{}
}

// awaitBacklog waits until that many committed rows are undelivered.
func (s *site) awaitBacklog(w *worker, rows int64) {
	s.t.Helper()
	testwait.Until(s.t, fmt.Sprint("a backlog of ", rows), func() bool {
		at := s.outboxRecord(w)
		return at.End > 0 && at.Open.Rows+at.Waiting.Rows == rows
	})
}
