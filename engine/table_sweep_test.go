package engine

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// The reader of a compacted topic was stopped while keys were deleted and their tombstones expired. It kept their rows for ever.

const (
	usersSource = `topic: users, schema: {id: int64, v: int64, at: timestamp(ms)}`
	copiedUsers = `pipeline: p
options: {state_partitions: 4, workers: %d}
sources: {users: {%s}}
operators: {short: {from: users, map: {id: id, v: v}}}
sinks: {o: {from: short, topic: copy}}
`
)

// usersSite has the compacted topic users, with the IDs 0 to 8 in three partitions.
type usersSite struct {
	*site
	sweeps atomic.Int32
	encode func(id, v int) (key, value string) // v is 0 for a delete
}

func inUsersSite(t *testing.T, test func(*usersSite)) {
	inSite(t, func(t *testing.T, plain *site) {
		s := &usersSite{site: plain, encode: plainUser}
		s.tune = func(o *Options) { o.Logger = slog.New(sweepCounter{slog.DiscardHandler, &s.sweeps}) }
		configs := map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "20000", "delete.retention.ms": "20000"}
		s.must(s.client.CreateTopics(t.Context(), client.TopicSpec{Name: "users", Partitions: 3, Configs: configs}))
		test(s)
	})
}

type sweepCounter struct {
	slog.Handler
	n *atomic.Int32
}

func (c sweepCounter) Enabled(context.Context, slog.Level) bool { return true }
func (c sweepCounter) WithAttrs([]slog.Attr) slog.Handler       { return c }
func (c sweepCounter) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "compaction has overtaken") {
		c.n.Add(1)
	}
	return nil
}

func plainUser(id, v int) (key, value string) {
	if v != 0 {
		value = fmt.Sprintf(`{"id":%d,"v":%d,"at":%d}`, id, v, time.Now().UnixMilli())
	}
	return fmt.Sprint(id), value
}

// put gives some users the value v, or deletes them if that is 0.
func (s *usersSite) put(v int, ids ...int) {
	s.t.Helper()
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for _, id := range ids {
		key, text := s.encode(id, v)
		var value []byte
		if text != "" {
			value = []byte(text)
		}
		s.must(p.Append("users", int32(id%3), time.Now().UnixMilli(), []byte(key), value))
	}
	s.must(p.Flush(s.t.Context()))
}

func (s *usersSite) fill() { s.put(5, 0, 1, 2, 3, 4, 5, 6, 7, 8) }

// compact waits until the topic has no tombstone. It writes the users 0 to 2 again, unchanged.
func (s *usersSite) compact() {
	s.t.Helper()
	for left := true; left; {
		s.put(5, 0, 1, 2)
		time.Sleep(time.Minute)
		left = false
		eachRecord(s.t, s.cluster, "users", true, func(_, _ string, deleted bool) { left = left || deleted })
	}
}

// changes returns the records of a topic, sorted.
func (s *usersSite) changes(topic string) (all []string) {
	eachRecord(s.t, s.cluster, topic, true, func(key, value string, _ bool) { all = append(all, key+"="+value) })
	slices.Sort(all)
	return all
}

// expectCopy waits until topic copy has got the nine users and exactly these changes. It ignores the users 0 to 2 if
// they have new versions.
func (s *usersSite) expectCopy(versions bool, changes ...string) {
	s.t.Helper()
	for id := range 9 {
		changes = append(changes, fmt.Sprintf(`%d={"id":%[1]d,"v":5}`, id))
	}
	slices.Sort(changes)
	got := func() []string {
		if versions {
			return slices.CompactFunc(s.changes("copy"), func(a, b string) bool { return a == b && a < "3" })
		}
		return s.changes("copy")
	}
	for range 30 {
		if time.Sleep(time.Second); len(got()) >= len(changes) {
			break
		}
	}
	if time.Sleep(3 * time.Second); !slices.Equal(got(), changes) {
		s.t.Fatalf("the copy has got\n%q, want\n%q", got(), changes)
	}
}

func TestStoppedTableReaderFindsDeletes(t *testing.T) {
	t.Parallel()
	debezium := func(id, v int) (key, value string) {
		if _, row := plainUser(id, v); v != 0 {
			value = fmt.Sprintf(`{"before":null,"after":%s,"source":{"ts_ms":%d},"op":"u"}`, row, time.Now().UnixMilli())
		}
		return fmt.Sprintf(`{"id":%d}`, id), value
	}
	for name, c := range map[string]struct {
		source   string
		encode   func(id, v int) (key, value string)
		workers  int
		versions bool
	}{
		"plain":         {source: usersSource + `, table: id`},
		"two workers":   {source: usersSource + `, table: id`, workers: 2},
		"every version": {source: usersSource + `, table: id, event_time: {field: at, out_of_order: 0s, idle: 1s}`, versions: true},
		"record's key":  {source: `topic: users, schema: {v: int64}, record: {id: int(string(key))}, table: id`},
		"debezium":      {source: usersSource + `, format: debezium, table: id`, encode: debezium},
	} {
		t.Run(name, func(t *testing.T) {
			if c.workers > 1 {
				skipIfShort(t)
			}
			inUsersSite(t, func(s *usersSite) {
				if c.encode != nil {
					s.encode = c.encode
				}
				workers := cmp.Or(c.workers, 1)
				file := fmt.Sprintf(copiedUsers, workers, c.source)
				s.fill()
				stop := s.startAll(workers, file)
				s.expectCopy(c.versions)
				stop()
				s.put(0, 3, 4, 5, 7)
				s.put(1, 6)
				s.compact()
				want := []string{"3=", "4=", "5=", "7=", `6={"id":6,"v":1}`}
				stop = s.startAll(workers, file)
				s.expectCopy(c.versions, want...)
				stop()
				sweeps := s.sweeps.Load()
				defer s.startAll(workers, file)()
				if s.expectCopy(c.versions, want...); s.sweeps.Load() != sweeps {
					s.t.Error("a run that had missed nothing has swept")
				}
			})
		})
	}
}

// holdUsers makes the read_committed fetches of later workers wait while held is set.
func (s *usersSite) holdUsers(held func() bool) {
	tune := s.tune
	s.tune = func(o *Options) {
		tune(o)
		o.Cluster = usersHeld{o.Cluster, held}
	}
}

type usersHeld struct {
	client.Cluster
	held func() bool
}

func (c usersHeld) Broker(id int32) kmsg.Requestor {
	return usersHeld{oneBroker{c.Cluster, id}, c.held}
}

func (c usersHeld) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if fetch, ok := req.(*kmsg.FetchRequest); ok && len(fetch.Topics) > 0 && fetch.Topics[0].Topic == "users" {
		for c.held() && ctx.Err() == nil {
			time.Sleep(time.Second)
		}
	}
	return c.Cluster.Request(ctx, req)
}

func TestRunningTableReaderFindsDeletes(t *testing.T) {
	t.Parallel()
	for _, workers := range []int{1, 2} {
		t.Run(fmt.Sprint(workers, " workers"), func(t *testing.T) {
			if workers > 1 {
				skipIfShort(t)
			}
			inUsersSite(t, func(s *usersSite) {
				var held atomic.Bool
				s.holdUsers(held.Load)
				s.fill()
				defer s.startAll(workers, fmt.Sprintf(copiedUsers, workers, usersSource+`, table: id`))()
				s.expectCopy(false)
				held.Store(true)
				time.Sleep(time.Minute)
				s.put(0, 3, 4, 5)
				s.compact()
				held.Store(false)
				s.expectCopy(false, "3=", "4=", "5=")
			})
		})
	}
}

func TestSweepSurvivesACrash(t *testing.T) {
	inUsersSite(t, func(s *usersSite) {
		file := fmt.Sprintf(copiedUsers, 1, usersSource+`, table: id`)
		s.fill()
		stop := s.startAll(1, file)
		s.expectCopy(false)
		stop()
		s.put(0, 3, 4, 5)
		s.compact()
		tune := s.tune
		s.holdUsers(func() bool { return s.sweeps.Load() > 0 })
		w := s.start(file, Options{Worker: "first"})
		testwait.Until(s.t, "a sweep", func() bool { return s.sweeps.Load() > 0 })
		time.Sleep(5 * time.Second) // its steps commit
		s.expectCopy(false)
		s.freeze(w)
		s.tune = tune
		defer s.startAll(1, file)()
		s.expectCopy(false, "3=", "4=", "5=")
	})
}

func TestHealthyTableReaderDoesNotSweep(t *testing.T) {
	inUsersSite(t, func(s *usersSite) {
		s.fill()
		s.put(5, 9)
		s.put(0, 9)
		s.compact() // so the first read meets holes
		defer s.startAll(1, fmt.Sprintf(copiedUsers, 1, usersSource+`, table: id`))()
		s.expectCopy(false)
		s.setConfig("users", "isolation.level", "read_committed") // other clients then get no aborted batch
		p := s.client.NewTxnProducer(client.TxnOptions{TransactionalID: "aborts"})
		defer p.Close()
		s.must(p.Init(s.t.Context()))
		s.must(p.Append("users", 0, time.Now().UnixMilli(), []byte("6"), nil))
		s.must(p.Flush(s.t.Context()))
		s.must(p.End(s.t.Context(), false))
		s.put(0, 3)
		s.expectCopy(false, "3=")
		s.compact()
		if s.expectCopy(false, "3="); s.sweeps.Load() > 0 {
			s.t.Errorf("%d sweeps", s.sweeps.Load())
		}
	})
}

func TestSweepKeepsWhatRetentionHasRemoved(t *testing.T) {
	inUsersSite(t, func(s *usersSite) {
		s.setPolicy("users", "compact,delete")
		file := fmt.Sprintf(copiedUsers, 1, usersSource+`, table: id`)
		s.fill()
		stop := s.startAll(1, file)
		s.expectCopy(false)
		stop()
		s.trimBefore("users", 2) // the users 0 and 3
		s.put(0, 6)
		s.compact()
		defer s.startAll(1, file)()
		s.expectCopy(false, "6=")
	})
}

func TestJoinsFindDeletes(t *testing.T) {
	t.Parallel()
	const joined = `pipeline: p
options: {state_partitions: 4}
sources:
  users: {` + usersSource + `, table: id%s}
  clicks: {topic: in, schema: {k: int64, at: timestamp(ms)}%[1]s}
operators:
  renamed: {from: users, map: {k: id, v: v}}
  joined: {from: {left: clicks, right: renamed}, join: {on: k, keep: left, prefix: user_%s}}
  short: {from: joined, map: {k: k, v: user_v}}
sinks: {out: {from: short, topic: out}, o: {from: renamed, topic: copy}}
`
	lookup, byTime := fmt.Sprintf(joined, "", ", lookup: true"), fmt.Sprintf(joined, ", event_time: {field: at, out_of_order: 0s, idle: 1s}", "")
	for name, files := range map[string][]string{
		"lookup":  {lookup},
		"by time": {byTime},
		// Its rows come from the table's state, without their positions.
		"added lookup": {fmt.Sprintf(copiedUsers, 1, usersSource+`, table: id`), lookup},
	} {
		t.Run(name, func(t *testing.T) {
			inUsersSite(t, func(s *usersSite) {
				s.fill()
				for i, file := range files {
					var o Options
					if i > 0 {
						o.State = &StatePolicy{Rebuild: []string{"joined"}}
					}
					w := s.start(file, o)
					s.await(w, StatusRunning)
					time.Sleep(10 * time.Second)
					s.must(w.stop())
				}
				s.put(0, 3, 4)
				s.compact()
				for k := 3; k < 7; k++ {
					s.addKeyed("in", 0, k)
				}
				defer s.startAll(1, files[len(files)-1])()
				testwait.Until(s.t, "the joined rows", func() bool { return len(s.results()) == 4 })
				got := slices.Sorted(slices.Values(s.results()))
				if want := []string{`{"k":3,"v":null}`, `{"k":4,"v":null}`, `{"k":5,"v":5}`, `{"k":6,"v":5}`}; !slices.Equal(got, want) {
					s.t.Errorf("got %q, want %q", got, want)
				}
			})
		})
	}
}
