//go:build linux

package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// writeTimeout is the delivery timeout of Kafka's Java producer. A write that takes longer has failed.
const writeTimeout = 2 * time.Minute

type clientFunc func(...kgo.Opt) *kgo.Client

// row is a record of the topic "in", and of what the pipelines in testdata make of it.
type row struct {
	ID   int64 `json:"id"`
	Key  int64 `json:"key"`
	Rows int64 `json:"rows,omitempty"`
}

// load writes numbered rows to the topic "in", with acks=all and in transactions. Any error fails the test.
type load struct {
	t       *testing.T
	client  clientFunc
	lastID  atomic.Int64
	stop    context.CancelFunc
	writers sync.WaitGroup

	mu      sync.Mutex
	acked   map[int64]bool
	longest time.Duration
}

func startLoad(t *testing.T, client clientFunc) *load {
	l := &load{t: t, client: client, acked: map[int64]bool{}}
	ctx, stop := context.WithCancel(t.Context())
	l.stop = stop
	plain := client(kgo.RequiredAcks(kgo.AllISRAcks()))
	l.repeat(ctx, "a write with acks=all", func(ctx context.Context) ([]int64, error) { return l.write(ctx, plain) })
	transactional, transactions := client(kgo.TransactionalID("load"), kgo.TransactionTimeout(writeTimeout), kgo.RequestRetries(1000), kgo.RetryTimeout(writeTimeout)), 0
	l.repeat(ctx, "a transaction", func(ctx context.Context) ([]int64, error) {
		if err := transactional.BeginTransaction(); err != nil {
			return nil, err
		}
		ids, err := l.write(ctx, transactional)
		if transactions++; err != nil {
			return nil, err
		} else if transactions%4 == 0 {
			return nil, transactional.EndTransaction(ctx, kgo.TryAbort)
		}
		return ids, transactional.EndTransaction(ctx, kgo.TryCommit)
	})
	t.Cleanup(l.writers.Wait)
	return l
}

// repeat calls step until ctx ends. A step that has begun is completed, so that its outcome is known.
func (l *load) repeat(ctx context.Context, what string, step func(context.Context) ([]int64, error)) {
	l.writers.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			began := time.Now()
			stepCtx, cancel := context.WithTimeout(l.t.Context(), writeTimeout)
			ids, err := step(stepCtx)
			cancel()
			if err != nil {
				l.t.Errorf("%s has failed after %v: %v", what, time.Since(began), err)
				return
			}
			l.mu.Lock()
			l.longest = max(l.longest, time.Since(began))
			for _, id := range ids {
				l.acked[id] = true
			}
			l.mu.Unlock()
		}
	})
}

func (l *load) write(ctx context.Context, cl *kgo.Client) (ids []int64, err error) {
	var records []*kgo.Record
	for range 4 {
		id := l.lastID.Add(1)
		value, _ := json.Marshal(row{ID: id, Key: id % 16})
		ids, records = append(ids, id), append(records, &kgo.Record{Topic: "in", Key: fmt.Append(nil, id), Value: value})
	}
	return ids, cl.ProduceSync(ctx, records...).FirstErr()
}

// finish stops the writers.
func (l *load) finish() {
	l.stop()
	l.writers.Wait()
	l.t.Logf("%d rows were acknowledged; the longest write took %.1f s", len(l.acked), l.longest.Seconds())
	if len(l.acked) == 0 || l.t.Failed() {
		l.t.Fatal("the load has not run to its end")
	}
}

// once returns a condition: the topic has each acknowledged row. Any other row, or a second copy, ends the test.
func (l *load) once(topic string) func() error {
	poll, seen := l.reader(topic), map[int64]bool{}
	return func() error {
		for _, r := range poll() {
			if seen[r.ID] || !l.acked[r.ID] {
				l.t.Fatalf("%s has row %d: acknowledged %v, seen before %v", topic, r.ID, l.acked[r.ID], seen[r.ID])
			}
			seen[r.ID] = true
		}
		if len(seen) < len(l.acked) {
			return fmt.Errorf("%s has %d of %d rows", topic, len(seen), len(l.acked))
		}
		return nil
	}
}

// counted returns a condition: the topic's last counts of all keys add up to the acknowledged rows.
func (l *load) counted(topic string) func() error {
	poll, counts := l.reader(topic), map[int64]int64{}
	return func() error {
		for _, r := range poll() {
			counts[r.Key] = r.Rows
		}
		var sum int64
		for _, n := range counts {
			sum += n
		}
		if sum != int64(len(l.acked)) {
			return fmt.Errorf("%s counts %d of %d rows", topic, sum, len(l.acked))
		}
		return nil
	}
}

// reader returns a function that returns the committed rows that have arrived since its last call.
func (l *load) reader(topic string) func() []row {
	cl := l.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond), kgo.MetadataMaxAge(time.Second))
	return func() (rows []row) {
		ctx, cancel := context.WithTimeout(l.t.Context(), 200*time.Millisecond)
		defer cancel()
		for _, record := range cl.PollFetches(ctx).Records() {
			var r row
			must(l.t, json.Unmarshal(record.Value, &r))
			rows = append(rows, r)
		}
		return rows
	}
}
