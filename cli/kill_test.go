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

	"github.com/millrace/millrace/internal/testseed"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/log/client"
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
    event_time: {field: since, out_of_order: 0s}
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

// The size of the input, how often the process is killed, and after how many kills the test looks at the log.
var (
	killEvents = int64(testseed.Size(allKillEvents/10, allKillEvents))
	killTimes  = testseed.Size(6, 20)
	lookEvery  = testseed.Size(2, 4)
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

	// The quick size gets its input in quarters, or a single life could read it all.
	input := int64(testseed.Size(int(killEvents/4), int(killEvents)))
	rough := prepareInput(t, input)
	kills := 0
	seen := map[int64]bool{} // committed input after some of the kills
	for done := false; !done; {
		l := &life{bin: bin, yaml: yaml, dir: rough,
			epoch: time.Duration(5+rng.IntN(60)) * time.Millisecond, read: fmt.Sprint(1 + rng.IntN(8))}
		var kill moment
		switch {
		case kills == killTimes:
			l.read = "512" // the last life may hurry
		case kills%3 == 0: // while it starts and takes over
			kill = after(time.Duration(rng.IntN(150)) * time.Millisecond)
		default: // while it works
			kill = l.advanced(t, 1+rng.Int64N(killEvents/25), input)
		}
		done = l.run(t, kill)
		if done {
			break
		}
		kills++
		if kills%lookEvery == 0 { // the others are followed by a crash recovery of the real program
			withNode(t, rough, func(ctx context.Context, cl *client.Client) {
				seen[committed(ctx, cl, "survivors", "events")] = true
				more := min(input+killEvents/4, killEvents)
				addEvents(t, cl, input, more)
				input = more
			})
		}
	}
	if len(seen) < 3 || seen[killEvents] {
		t.Fatalf("the kills did not come in the middle: committed input was %v of %d", slices.Sorted(maps.Keys(seen)), killEvents)
	}
	t.Logf("%d kills, committed input: %v", kills, slices.Sorted(maps.Keys(seen)))
	got := readOutput(t, rough, survivorTopics...)
	for _, topic := range survivorTopics {
		if !slices.Equal(got[topic], want[topic]) {
			t.Errorf("%s: %d rows after %d kills, %d undisturbed, or others; run again with the -seed above", topic, len(got[topic]), kills, len(want[topic]))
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
}

// moment waits, in a process that listens on addr, until it is to be killed.
type moment func(addr string)

// after is some time after the process began to take over.
func after(d time.Duration) moment { return func(string) { time.Sleep(d) } }

// advanced is when at least so many more events, or all of the input, are committed. A fixed time
// would come too late on a fast machine and too early on a slow one.
func (l *life) advanced(t *testing.T, events, input int64) moment {
	return func(addr string) {
		first := int64(-1)
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
			now := l.committed(t, addr)
			if first < 0 {
				first = now
			}
			if first >= 0 && now >= min(first+events, input) {
				return
			}
		}
	}
}

// reached is when at least so many events of every partition are committed. The slowest partition
// sets the watermark, so their sum does not say that any window has closed.
func (l *life) reached(t *testing.T, events int64) moment {
	return func(addr string) {
		var offsets []int64
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
			l.ask(t, addr, func(ctx context.Context, cl *client.Client) {
				offsets, _ = committedOffsets(ctx, cl, "survivors", "events")
			})
			if len(offsets) == killPartitions && slices.Min(offsets) >= events {
				return
			}
		}
		t.Fatalf("the committed offsets are %v, want %d in each partition:\n%s", offsets, events, l.stderr.String())
	}
}

// run starts the process. Without a moment to be killed at it runs until it has
// read everything and is then ended by SIGTERM. It reports whether that happened.
func (l *life) run(t *testing.T, kill moment) bool {
	t.Helper()
	addr := ownAddress(t)
	cmd := exec.Command(l.bin, append([]string{"run", l.yaml, "--data", l.dir, "--listen", addr, "--admin-listen", "none", "-v"}, l.args...)...)
	cmd.Env = append(os.Environ(), "EPOCH="+l.epoch.String(), "READ="+l.read)
	stderr := &l.stderr
	cmd.Stdout, cmd.Stderr = &bytes.Buffer{}, stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill()
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	deadline := time.Now().Add(2 * time.Minute)
	for !strings.Contains(stderr.String(), "running survivors") {
		select {
		case err := <-exited:
			t.Fatalf("the process ended at its start: %v\n%s", err, stderr.String())
		case <-time.After(time.Millisecond):
		}
	}
	if kill != nil {
		kill(addr)
		_ = cmd.Process.Signal(syscall.SIGKILL)
		<-exited
		return false
	}
	for l.committed(t, addr) != killEvents {
		select {
		case err := <-exited:
			t.Fatalf("the process ended: %v\n%s", err, stderr.String())
		case <-time.After(20 * time.Millisecond):
		}
		if time.Now().After(deadline) {
			t.Fatalf("the pipeline does not get to the end:\n%s", stderr.String())
		}
	}
	_ = cmd.Process.Signal(syscall.SIGTERM)
	if err := <-exited; err != nil {
		t.Fatalf("SIGTERM: %v\n%s", err, stderr.String())
	}
	return true
}

// committed asks the process how many events its group has committed; -1 if it
// does not say.
func (l *life) committed(t *testing.T, addr string) int64 {
	sum := int64(-1)
	l.ask(t, addr, func(ctx context.Context, cl *client.Client) { sum = committed(ctx, cl, "survivors", "events") })
	return sum
}

// ask calls do with a client of the process, unless it cannot connect.
func (l *life) ask(t *testing.T, addr string, do func(context.Context, *client.Client)) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	conn, err := client.Connect(ctx, client.ConnectOptions{ClientID: "kill-test", Seeds: []string{addr}})
	if err != nil {
		return
	}
	defer conn.Close()
	do(ctx, client.New(conn.Cluster(), client.Options{}))
}

// committed is how many records of a topic the group has committed, -1 if nobody says.
func committed(ctx context.Context, cl *client.Client, group, topic string) int64 {
	offsets, err := committedOffsets(ctx, cl, group, topic)
	if err != nil {
		return -1
	}
	var sum int64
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
