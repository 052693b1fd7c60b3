package engine

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
)

// feed is the history of a table in a database, and what a connector writes of it.
type feed struct {
	rng        *rand.Rand
	partitions int
	schemas    bool // each record has its schema
	flat       bool // rows alone
	marked     bool // and deleted ones are marked, not tombstones alone
	full       bool // deletes have the whole row

	producer *client.Producer
	now      int64 // of the database, milliseconds
	rows     map[int64]string
	sent     [][][2][]byte // by partition
}

// firstMark is the id of the row by which the test knows that the first partition has been read.
const firstMark = 100

// write makes n changes, and one at the end of each partition with a price of mark cents.
func (f *feed) write(t *testing.T, n int, mark int64) {
	t.Helper()
	for range n {
		f.now += f.rng.Int64N(50)
		id := f.rng.Int64N(60)
		partition := int(id) % f.partitions
		if last := f.sent[partition]; len(last) > 0 && f.rng.IntN(40) == 0 { // the connector was restarted
			for _, r := range last[f.rng.IntN(len(last)):] {
				f.append(t, partition, r[0], r[1])
			}
			continue
		}
		if _, there := f.rows[id]; there && f.rng.IntN(3) == 0 {
			f.remove(t, partition, id)
			continue
		}
		f.set(t, partition, id, f.rng.Int64N(100_000)-30_000)
	}
	for partition := range f.partitions {
		f.set(t, partition, firstMark+int64(partition), mark)
	}
	if err := f.producer.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func (f *feed) set(t *testing.T, partition int, id, cents int64) {
	t.Helper()
	units := base64.StdEncoding.EncodeToString([]byte{byte(cents >> 16), byte(cents >> 8), byte(cents)})
	day := 20_000 + f.rng.Int64N(500)
	row := fmt.Sprintf(`{"id":%d,"price":%q,"day":%d`, id, units, day)
	op := "u"
	if _, there := f.rows[id]; !there {
		op = []string{"c", "r"}[f.rng.IntN(2)]
	}
	f.send(t, partition, id, op, "null", row)
	sign, whole := "", cents
	if cents < 0 {
		sign, whole = "-", -cents
	}
	f.rows[id] = fmt.Sprintf(`{"id":%d,"price":%s%d.%02d,"day":%q}`, id, sign, whole/100, whole%100, time.Unix(day*86_400, 0).UTC().Format(time.RFC3339))
}

func (f *feed) remove(t *testing.T, partition int, id int64) {
	t.Helper()
	row := fmt.Sprintf(`{"id":%d`, id)
	if f.full {
		row += `,"price":"AA==","day":1`
	}
	if !f.flat || f.marked {
		f.send(t, partition, id, "d", row+"}", row)
	}
	f.append(t, partition, f.key(id), nil)
	delete(f.rows, id)
}

// send writes a change; row is without its end.
func (f *feed) send(t *testing.T, partition int, id int64, op, before, row string) {
	t.Helper()
	value := ""
	switch after := row + "}"; {
	case f.flat:
		value = fmt.Sprintf(`%s,"__deleted":"%v","__source_ts_ms":%d}`, row, op == "d", f.now)
	case op == "d":
		after = "null"
		fallthrough
	default:
		value = fmt.Sprintf(`{"before":%s,"after":%s,"source":{"ts_ms":%d,"table":"t"},"op":%q,"ts_ms":%d}`, before, after, f.now, op, f.now+9)
	}
	f.append(t, partition, f.key(id), f.wrap(value))
}

func (f *feed) key(id int64) []byte { return f.wrap(fmt.Sprintf(`{"id":%d}`, id)) }

func (f *feed) wrap(payload string) []byte {
	if f.schemas {
		payload = `{"schema":{"type":"struct","fields":[]},"payload":` + payload + `}`
	}
	return []byte(payload)
}

func (f *feed) append(t *testing.T, partition int, key, value []byte) {
	t.Helper()
	f.sent[partition] = append(f.sent[partition], [2][]byte{key, value})
	if err := f.producer.Append("t", int32(partition), f.now+3_600_000, key, value); err != nil { // an hour behind
		t.Fatal(err)
	}
}

// TestDebeziumAgainstHistory runs a pipeline over the changes of a table as they grow, with
// failures, stops and lost state directories. The sink's topic, compacted, has to hold the table.
func TestDebeziumAgainstHistory(t *testing.T) {
	t.Parallel()
	onSeeds(t, 2, 8, debeziumAgainstHistory)
}

func debeziumAgainstHistory(t *testing.T, rng *rand.Rand) {
	t.Helper()
	cluster, dir := newCluster(t), t.TempDir()
	f := &feed{rng: rng, partitions: 1 + rng.IntN(3), schemas: rng.IntN(2) == 0, flat: rng.IntN(2) == 0, marked: rng.IntN(2) == 0, full: rng.IntN(2) == 0,
		now: 1_767_225_600_000, rows: map[int64]string{}}
	f.sent = make([][][2][]byte, f.partitions)
	c := client.New(cluster, client.Options{})
	if err := c.CreateTopics(t.Context(), client.TopicSpec{Name: "t", Partitions: int32(f.partitions)}, client.TopicSpec{Name: "out", Partitions: 2, Configs: noRetention}); err != nil {
		t.Fatal(err)
	}
	f.producer = c.NewProducer(client.ProducerOptions{})
	defer f.producer.Close()
	eventTime := ""
	if rng.IntN(2) == 0 {
		eventTime = ", event_time: __source_ts_ms"
	}
	attempts := 1 + rng.IntN(3)
	for attempt := range attempts {
		f.write(t, 50+rng.IntN(200), int64(attempt))
		if rng.IntN(4) == 0 {
			dir = t.TempDir()
		}
		some := 0
		if attempt < attempts-1 {
			some = rng.IntN(60)
		}
		f.run(t, cluster, dir, eventTime, int64(attempt), some)
	}
	want := map[string]string{}
	for id, row := range f.rows {
		want[fmt.Sprint(id)] = row
	}
	if got := compacted(t, cluster, "out"); !maps.Equal(got, want) {
		t.Errorf("the topic holds %v\nwant %v", got, want)
	}
}

const feedPipeline = `
pipeline: feed
sources:
  rows: {feed: {name: t, batch_rows: %d}, format: debezium, schema: {id: int64, price: decimal(2), day: timestamp, __source_ts_ms: timestamp|null}, table: {key: id}%s}
operators:
  plain: {from: rows, drop: __source_ts_ms}
sinks:
  out: {from: plain, topic: out}
`

// run reads the feed until the sink's topic has all marks, or some other rows if some is not 0.
func (f *feed) run(t *testing.T, cluster client.Cluster, dir, eventTime string, mark int64, some int) {
	t.Helper()
	faults := &readFaults{left: f.rng.IntN(3), rng: rand.New(rand.NewPCG(f.rng.Uint64(), 0))}
	verbs := &connectors.Registry{}
	source := *topic.SourceSpec
	source.Name = "feed"
	source.Plan = func(in connectors.SourceInput) (*connectors.SourcePlan, error) {
		plan, err := topic.SourceSpec.Plan(in)
		if err != nil {
			return nil, err
		}
		open := plan.New
		plan.New = func(env connectors.Env, want []string) (connectors.Source, error) {
			s, err := open(env, want)
			return shakySource{s, faults}, err
		}
		return plan, nil
	}
	err := errors.Join(verbs.AddSource(&source), verbs.AddSink(topic.SinkSpec))
	if err != nil {
		t.Fatal(err)
	}
	g, err := dsl.Parse("test.yaml", fmt.Appendf(nil, feedPipeline, 1+f.rng.IntN(100), eventTime), dsl.Catalog{Connectors: verbs})
	if err != nil {
		t.Fatal(err)
	}
	p, err := open(Options{Graph: g, Cluster: cluster, StateDir: dir, Parallelism: 1 + f.rng.IntN(3), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	for {
		rows, marks := compacted(t, cluster, "out"), 0
		for partition := range f.partitions {
			if strings.Contains(rows[fmt.Sprint(firstMark+partition)], fmt.Sprintf(`"price":0.%02d,`, mark)) {
				marks++
			}
		}
		if marks == f.partitions || some > 0 && len(rows) >= some {
			break
		}
		select {
		case err := <-ended:
			cancel()
			t.Fatalf("the pipeline ended: %v", err)
		case <-time.After(5 * time.Millisecond):
		}
	}
	cancel()
	if err := <-ended; err != nil && !errors.Is(err, connectors.ErrTransient) { // a read may fail while it stops
		t.Error(err)
	}
}

// readFaults makes a few reads fail.
type readFaults struct {
	mu   sync.Mutex
	left int        // guarded by mu
	rng  *rand.Rand // guarded by mu
}

func (f *readFaults) next() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.left == 0 || f.rng.IntN(4) > 0 {
		return nil
	}
	f.left--
	return fmt.Errorf("a read failed: %w", connectors.ErrTransient)
}

type shakySource struct {
	connectors.Source
	faults *readFaults
}

func (s shakySource) Open(ctx context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	r, err := s.Source.Open(ctx, split, pos)
	return shakyReader{r, s.faults}, err
}

type shakyReader struct {
	connectors.Reader
	faults *readFaults
}

func (r shakyReader) Read(ctx context.Context) (*connectors.Read, error) {
	if err := r.faults.next(); err != nil {
		return nil, err
	}
	return r.Reader.Read(ctx)
}
