package cli

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log"
)

// survivors is the pipeline that is killed: a filter, float sums in windows, rows
// that are late, rows held until their time has come, sessions, tables, joins of streams and
// tables, four partitions on either side. What the environment gives differs from life
// to life.
const survivors = `pipeline: survivors
options: {epoch_max: "${EPOCH}", checkpoint: 300ms, state_partitions: 8}
sources:
  events:
    topic: {name: events, batch_rows: "${READ}"}
    format: json
    schema: {user: string, amount: float64, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 2s, idle: never}
  plans:
    topic: {name: plans, batch_rows: "${READ}"}
    schema: {user: string, plan: int64, since: timestamp(ms)}
    event_time: {field: since, out_of_order: 0s, idle: 1s}
    table: {key: user, history: true}
operators:
  large:
    from: events
    filter: amount > 1.5
  per_user:
    from: large
    aggregate:
      by: [user]
      window: {tumbling: 10s, lateness: 1s}
      compute: {n: count(), total: sum(amount), mean: avg(amount), least: min(amount)}
      emit: on_close
  once: {from: large, dedup: {by: [user, at], within: 10s}}
  visits:
    from: once
    aggregate: {by: [user], window: {session: 400ms}, compute: {n: count(), first: first(amount), p90: p90(amount)}}
  high: {from: events, filter: amount > 9.95}
  low: {from: events, filter: amount < 0.05}
  pairs:
    from: {left: high, right: low}
    join: {on: {left: user, right: user}, within: 5s, prefix: low_}
  latest: {from: high, table: {key: user}}
  billed: {from: {left: low, right: plans}, join: {on: user, keep: left}}
  accounts: {from: {left: latest, right: plans}, join: {on: user, keep: full}}
sinks:
  totals: {from: per_user, topic: totals, key: user, format: json}
  late: {from: per_user.late, topic: late, format: json}
  visits: {from: visits, topic: visits}
  pairs: {from: pairs, topic: pairs}
  latest: {from: latest, topic: latest}
  billed: {from: billed, topic: billed}
  accounts: {from: accounts, topic: accounts}
`

// survivorTopics are its outputs.
var survivorTopics = []string{"totals", "late", "visits", "pairs", "latest", "billed", "accounts"}

const (
	allKillEvents  = 240_000
	killPartitions = 4
	killEpochMs    = 1767225600000 // the time of the first event
)

// The size of the input and of its portions, how often the process is killed, and after how many kills the test looks at the log.
var (
	killEvents  = int64(testseed.Size(allKillEvents/10, allKillEvents))
	killPortion = killEvents / int64(testseed.Size(12, 50))
	killTimes   = testseed.Size(3, 20)
	lookEvery   = testseed.Size(3, 4)
)

// TestKilledAgainAndAgain kills the real process with SIGKILL at random moments,
// starts it again, with other batch sizes and epoch lengths, and compares what a
// read_committed consumer sees with the output of a run that nobody disturbed.
func TestKilledAgainAndAgain(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("kills processes")
	}
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	bin := program(t)
	yaml := file(t, "survivors.yaml", survivors)

	calm := prepareInput(t, killEvents)
	undisturbed := &life{bin: bin, yaml: yaml, dir: calm, epoch: 200 * time.Millisecond, read: "4096"}
	undisturbed.run(t, nil)
	want := readOutput(t, calm, survivorTopics...)

	// The input comes in portions, so that no life can read it all, however late its kill comes.
	input := killPortion
	rough := prepareInput(t, input)
	feed := func(cl *client.Client) {
		addEvents(t, cl, input, input+killPortion)
		input += killPortion
	}
	newLife := func(read int) *life {
		return &life{bin: bin, yaml: yaml, dir: rough, epoch: time.Duration(5+rng.IntN(60)) * time.Millisecond, read: fmt.Sprint(read)}
	}
	var seen int64 // committed input at the last look
	for i := range killTimes {
		l := newLife(1 + rng.IntN(8))
		if i%3 == 0 { // while it starts and takes over
			l.run(t, after(time.Duration(rng.IntN(150))*time.Millisecond))
		} else { // once it has committed rows of one portion, and while it works on the next
			l.run(t, func(addr string) {
				cl, old := l.connect(t, addr), input
				feed(cl)
				l.await(t, cl, func(offsets []int64) bool { return sumOf(offsets) > old })
				feed(cl)
				time.Sleep(time.Duration(rng.Int64N(int64(l.epoch))))
			})
		}
		if (i+1)%lookEvery == 0 { // the others are followed by a crash recovery of the real program
			withNode(t, rough, func(ctx context.Context, cl *client.Client) {
				before := seen
				seen = committed(ctx, cl, "survivors", "events")
				t.Logf("after %d kills, %d of %d events are committed", i+1, seen, input)
				if seen <= before || seen >= killEvents {
					t.Errorf("the kills did not come in the middle: committed input went from %d to %d of %d", before, seen, killEvents)
				}
			})
		}
	}
	withNode(t, rough, func(_ context.Context, cl *client.Client) { addEvents(t, cl, input, killEvents) })
	newLife(512).run(t, nil)
	got := readOutput(t, rough, survivorTopics...)
	for _, topic := range survivorTopics {
		if !slices.Equal(got[topic], want[topic]) {
			t.Errorf("%s: %d rows after %d kills, %d undisturbed, or others; run again with the -seed above", topic, len(got[topic]), killTimes, len(want[topic]))
		}
	}
	for topic, least := range map[string]int{"totals": 1000, "late": 1, "visits": 1000, "pairs": 100, "latest": 100, "billed": 1000, "accounts": 120} {
		if len(want[topic]) < max(1, least*int(killEvents)/allKillEvents) {
			t.Errorf("the undisturbed run wrote %d rows to %s: the test tests nothing", len(want[topic]), topic)
		}
	}
}

// life is one run of the process.
type life struct {
	bin, yaml, dir string
	epoch          time.Duration
	read           string
	args           []string // more of them
	stderr         lockedBuffer
	exited         chan error
}

// moment waits, in a process that listens on addr, until it is to be killed.
type moment func(addr string)

// after is some time after the process began to take over.
func after(d time.Duration) moment { return func(string) { time.Sleep(d) } }

// reached is when at least so many events of every partition are committed. The slowest partition
// sets the watermark, so their sum does not say that any window has closed.
func (l *life) reached(t *testing.T, events int64) moment {
	return func(addr string) {
		l.await(t, l.connect(t, addr), func(offsets []int64) bool { return len(offsets) == killPartitions && slices.Min(offsets) >= events })
	}
}

// run starts the process. Without a moment to be killed at it runs until it has
// read everything and is then ended by SIGTERM.
func (l *life) run(t *testing.T, kill moment) {
	t.Helper()
	addr := ownAddress(t)
	cmd := exec.Command(l.bin, append([]string{"run", l.yaml, "--data", l.dir, "--listen", addr, "--admin-listen", "none", "-v"}, l.args...)...)
	cmd.Env = append(os.Environ(), "EPOCH="+l.epoch.String(), "READ="+l.read)
	cmd.Stdout, cmd.Stderr = &bytes.Buffer{}, &l.stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill()
	l.exited = make(chan error, 1)
	go func() { l.exited <- cmd.Wait() }()
	l.until(t, func() bool { return strings.Contains(l.stderr.String(), "running survivors") })
	if kill != nil {
		kill(addr)
		_ = cmd.Process.Signal(syscall.SIGKILL)
		<-l.exited
		return
	}
	l.await(t, l.connect(t, addr), func(offsets []int64) bool { return sumOf(offsets) == killEvents })
	_ = cmd.Process.Signal(syscall.SIGTERM)
	if err := testwait.Receive(t, "the process to end", l.exited); err != nil {
		t.Fatalf("SIGTERM: %v\n%s", err, l.stderr.String())
	}
}

// until waits for a condition, and ends the test if the process ends or hangs.
func (l *life) until(t *testing.T, holds func() bool) {
	t.Helper()
	testwait.For(t, func() error {
		if holds() {
			return nil
		}
		if len(l.exited) > 0 {
			t.Fatalf("the process ended: %v\n%s", <-l.exited, &l.stderr)
		}
		return fmt.Errorf("the process said:\n%s", &l.stderr)
	})
}

// await waits until the committed offsets of the input satisfy a condition.
func (l *life) await(t *testing.T, cl *client.Client, holds func(offsets []int64) bool) {
	t.Helper()
	ctx := testwait.Context(t)
	l.until(t, func() bool {
		offsets, err := committedOffsets(ctx, cl, "survivors", "events")
		return err == nil && holds(offsets)
	})
}

// connect returns a client of the process.
func (l *life) connect(t *testing.T, addr string) *client.Client {
	t.Helper()
	conn, err := client.Connect(testwait.Context(t), client.ConnectOptions{ClientID: "kill-test", Seeds: []string{addr}})
	if err != nil {
		t.Fatalf("%v\n%s", err, l.stderr.String())
	}
	t.Cleanup(func() { conn.Close() })
	return client.New(conn.Cluster(), client.Options{})
}

// committed is how many records of a topic the group has committed, -1 if nobody says.
func committed(ctx context.Context, cl *client.Client, group, topic string) int64 {
	offsets, err := committedOffsets(ctx, cl, group, topic)
	if err != nil {
		return -1
	}
	return sumOf(offsets)
}

func sumOf(offsets []int64) (sum int64) {
	for _, offset := range offsets {
		sum += offset
	}
	return sum
}

// committedOffsets returns the group's offsets in the partitions of a topic, in any order.
func committedOffsets(ctx context.Context, cl *client.Client, group, topic string) (offsets []int64, err error) {
	at, err := cl.FetchOffsets(ctx, group, false)
	for tp, c := range at {
		if tp.Topic == topic {
			offsets = append(offsets, c.Offset)
		}
	}
	return offsets, err
}

// prepareInput makes a data directory whose log holds the plans and the first events.
func prepareInput(t *testing.T, events int64) string {
	t.Helper()
	dir := t.TempDir()
	withNode(t, dir, func(ctx context.Context, cl *client.Client) {
		if err := cl.EnsureTopics(ctx, client.TopicSpec{Name: "events", Partitions: killPartitions}, client.TopicSpec{Name: "totals", Partitions: killPartitions},
			client.TopicSpec{Name: "plans", Partitions: 1}); err != nil {
			t.Fatal(err)
		}
		p := cl.NewProducer(client.ProducerOptions{})
		defer p.Close()
		addEvents(t, cl, 0, events)
		// The last change is later than all events, so no row still waits for the table at the end.
		for i := range killEvents/500 + 2 {
			since := killEpochMs + i*500
			plan := fmt.Sprintf(`{"user":"u%d","plan":%d,"since":%d}`, 20+i%100, i, since)
			if err := p.Append("plans", 0, since, nil, []byte(plan)); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.Flush(ctx); err != nil {
			t.Fatal(err)
		}
	})
	return dir
}

// addEvents writes the events with the numbers [from, to), which are always the same.
func addEvents(t *testing.T, cl *client.Client, from, to int64) {
	t.Helper()
	p := cl.NewProducer(client.ProducerOptions{})
	defer p.Close()
	rng := rand.New(rand.NewPCG(99, 99))
	for i := range to {
		at := killEpochMs + i - rng.Int64N(1500)
		if rng.IntN(500) == 0 {
			at -= 60_000
		}
		user, amount, partition := rng.IntN(100), rng.Float64()*10, int32(rng.IntN(killPartitions))
		if i < from {
			continue
		}
		if err := p.Append("events", partition, at, nil, fmt.Appendf(nil, `{"user":"u%d","amount":%g,"at":%d}`, user, amount, at)); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// readOutput is what a read_committed consumer sees, sorted, by topic; of a table only
// the last row of each key, since each epoch writes what it changed.
func readOutput(t *testing.T, dir string, topics ...string) map[string][]string {
	t.Helper()
	out := map[string][]string{}
	addr, node := server(t, dir)
	defer node.stop(t)
	for _, topic := range topics {
		o := millrace(t, "", "consume", topic, "--brokers", addr)
		o.want(t, 0)
		lines := strings.FieldsFunc(o.stdout, func(r rune) bool { return r == '\n' })
		if topic == "latest" || topic == "accounts" {
			rows := map[string]string{}
			for _, line := range lines {
				user, _, _ := strings.Cut(line, ",")
				rows[user] = line
			}
			lines = slices.Collect(maps.Values(rows))
		}
		slices.Sort(lines)
		out[topic] = lines
	}
	return out
}

func withNode(t *testing.T, dir string, do func(context.Context, *client.Client)) {
	t.Helper()
	node, err := log.Open(t.Context(), log.Options{DataDir: filepath.Join(dir, "log"), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	do(t.Context(), client.New(node.Session(log.SessionOptions{}), client.Options{}))
	if err := node.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
}
