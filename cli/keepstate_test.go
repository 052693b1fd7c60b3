package cli

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/icebergtest"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

var keepState = flag.String("keep-state", "", "RELEASE=PROGRAM: write the archives of testdata/state/RELEASE with that program")

// TestKeepState is no test: it writes a release's archives.
func TestKeepState(t *testing.T) {
	name, program, ok := strings.Cut(*keepState, "=")
	if !ok {
		t.Skip("needs -keep-state")
	}
	dir, err := filepath.Abs(filepath.Join("testdata/state", name))
	if err != nil {
		t.Fatal(err)
	}
	r := release{dir, program}
	t.Run("running", r.keepRunning)
	t.Run("spread", r.keepSpread)
	t.Run("remote", r.keepRemote)
	t.Run("joins", r.keepJoins)
	t.Run("sql", r.keepSQL)
	t.Run("chain", r.keepChain)
	t.Run("unread", r.keepUnread)
	t.Run("rewound", r.keepRewound)
	t.Run("unbounded", r.keepUnbounded)
	t.Run("unbounded-chain", r.keepUnboundedChain)
	t.Run("corrected", r.keepCorrected)
	t.Run("expiring", r.keepExpiring)
	t.Run("provisional", r.keepProvisional)
	t.Run("positions", r.keepPositions)
	t.Run("rules", r.keepRules)
	t.Run("carried-rules", r.keepCarriedRules)
	t.Run("files", func(t *testing.T) { r.keepEnded(t, "files", writeSales) })
	t.Run("ended", func(t *testing.T) { r.keepEnded(t, "ended", writeClicks) })
	t.Run("spilled", func(t *testing.T) { r.keepEnded(t, "spilled", writeVisits) })
}

// release is a released program, and the directory with its pipelines and archives.
type release struct{ dir, program string }

// start runs the program in a directory, until it is stopped or kill is called.
func (r release) start(t *testing.T, dir string, args ...string) (b *background, kill func()) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), r.program, append(args, "--admin-listen", "none")...)
	b = &background{cancel: func() { _ = cmd.Process.Signal(os.Interrupt) }, done: make(chan int, 1)}
	cmd.Dir, cmd.Stderr = dir, &b.stderr
	cmd.Env = append(os.Environ(), withTrail+"=1")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = cmd.Wait() // the status tells
		b.done <- cmd.ProcessState.ExitCode()
	}()
	return b, func() {
		_ = cmd.Process.Kill()
		b.status(t)
	}
}

// run runs a command of the program in a directory, and fails the test unless it succeeds.
func (r release) run(t *testing.T, dir string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), r.program, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v: %s", args, err, out)
	}
}

// pipeline copies a pipeline file with an edit. The log records its path, which must not be a developer's.
func (r release) pipeline(t *testing.T, name, old, edited string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(r.dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return file(t, name, strings.Replace(string(text), old, edited, 1))
}

func (r release) keepRunning(t *testing.T) {
	dir, addr := t.TempDir(), ownAddress(t)
	b, kill := r.start(t, dir, "run", r.pipeline(t, "running.yaml", "", ""), "--data", ".", "--listen", addr)
	b.until(t, "running running")
	produceAds(t, addr)
	feedShop(t, b, addr, 0, 1)
	kill()
	pack(t, dir, filepath.Join(r.dir, "running.tar.gz"))
}

func (r release) keepSpread(t *testing.T) {
	dir, addr := t.TempDir(), ownAddress(t)
	node, killNode := r.start(t, dir, "server", "--data", ".", "--listen", addr)
	node.until(t, "listening on")
	for _, topic := range shopTopics {
		millrace(t, "", "topic", "create", topic, "--brokers", addr).want(t, 0)
	}
	produceAds(t, addr)
	pipeline := r.pipeline(t, "running.yaml", "options: {", "options: {workers: 2, ")
	b, killFirst := r.start(t, t.TempDir(), "run", pipeline, "--brokers", addr, "--data", ".", "--worker", "a")
	_, killSecond := r.start(t, t.TempDir(), "run", pipeline, "--brokers", addr, "--data", ".", "--worker", "b")
	b.until(t, "running")
	b.waitFor(t, "two shards", func() bool { return lastLayout(t, addr) == shardCount{Shards: 2} })
	feedShop(t, b, addr, 0, 1)
	killFirst()
	killSecond()
	killNode()
	pack(t, dir, filepath.Join(r.dir, "spread.tar.gz"))
}

func (r release) keepEnded(t *testing.T, name string, write func(t *testing.T, dir string, halves int)) {
	dir := t.TempDir()
	write(t, dir, 1)
	r.run(t, dir, "run", r.pipeline(t, name+".yaml", "", ""), "--data", "data", "--listen", "none", "--admin-listen", "none")
	pack(t, dir, filepath.Join(r.dir, name+".tar.gz"))
}

func (r release) keepRemote(t *testing.T) {
	dir, addr := t.TempDir(), ownAddress(t)
	if err := os.Mkdir(filepath.Join(dir, "archive"), 0o755); err != nil {
		t.Fatal(err)
	}
	node, kill := r.start(t, dir, "server", "--data", "data", "--listen", addr, "--registry-listen", "127.0.0.1:0")
	registry := registryOf(t, node)
	for subject, schema := range lenientSchemas {
		askRegistry(t, registry+"/subjects/"+subject+"/versions", map[string]string{"schema": schema})
	}
	millrace(t, "", "topic", "create", "orders", "--partitions", "1", "--brokers", addr).want(t, 0)
	kill()

	requests := receiveHooks(t, 1)
	b, kill := r.start(t, dir, "run", r.pipeline(t, "remote.yaml", "", ""), "--data", "data", "--listen", addr, "--registry-listen", "none")
	b.until(t, "running remote")
	var last hookRequest
	for id := 1; id <= 2; id++ {
		produceOrder(t, addr, id)
		last = testwait.Receive(t, "a delivery", requests)
	}
	millrace(t, "", "consume", "reread", "--follow", "-n", "2", "--brokers", addr).want(t, 0)
	kill()
	if err := os.WriteFile(filepath.Join(dir, "open-key"), []byte(last.key), 0o644); err != nil {
		t.Fatal(err)
	}
	pack(t, dir, filepath.Join(r.dir, "remote.tar.gz"))
}

// keepJoins also writes joins.want, from a run over all input.
func (r release) keepJoins(t *testing.T) {
	addr := ownAddress(t)
	run := func(dir string, lake *icebergtest.Server) (b *background, kill func()) {
		b, kill = r.start(t, dir, "run", joinsPipeline(t, r.dir, lake), "--data", "data", "--listen", addr, "--registry-listen", "none")
		b.until(t, "running joins")
		return b, kill
	}
	dir, lake := t.TempDir(), startLake(t)
	b, _ := run(dir, lake)
	for third := range 3 {
		feedJoins(t, b, addr, "joins", third)
	}
	if err := os.WriteFile(filepath.Join(r.dir, "joins.want"), []byte(finishJoins(t, b, addr, dir, lake)), 0o644); err != nil {
		t.Fatal(err)
	}

	dir, lake = t.TempDir(), startLake(t)
	b, _ = run(dir, lake)
	feedJoins(t, b, addr, "joins", 0)
	// Neither the records nor the checkpoint may expire, however old the archive gets.
	for _, topic := range append([]string{"stream.hourly"}, joinsTopics...) {
		millrace(t, "", "config", "set", "topic/"+topic, "retention.ms=-1", "--brokers", addr).want(t, 0)
	}
	millrace(t, "", "config", "set", "topic/joins.changelog", "delete.retention.ms=3000000000000", "--brokers", addr).want(t, 0)
	b.stop(t) // writes the only checkpoint

	b, kill := run(dir, lake)
	commits := holdCommits(lake)
	feedJoins(t, b, addr, "joins", 1)
	for range lakeTables {
		testwait.Receive(t, "a commit to each table", commits)
	}
	kill()
	kept := keptLake{Tables: map[string]*icebergtest.Table{}, Objects: lake.Objects()}
	for _, name := range lakeTables {
		kept.Tables[name] = lake.Table(name)
	}
	text, err := json.Marshal(kept)
	if err = errors.Join(err, os.WriteFile(filepath.Join(dir, "lake.json"), text, 0o644)); err != nil {
		t.Fatal(err)
	}
	pack(t, dir, filepath.Join(r.dir, "joins.tar.gz"))
}

// keepSQL also writes sql.want, from the same history without the kill.
func (r release) keepSQL(t *testing.T) {
	addr := ownAddress(t)
	run := func(dir, without string, flags ...string) (b *background, kill func()) {
		args := []string{"run", r.pipeline(t, "sql.yaml", without, ""), "--data", "data", "--listen", addr, "--registry-listen", "none"}
		b, kill = r.start(t, dir, append(args, flags...)...)
		b.until(t, "running sql")
		return b, kill
	}
	begin := func(dir string) (b *background, kill func()) {
		b, _ = run(dir, ", sum(item) AS added")
		feedJoins(t, b, addr, "sql", 0)
		millrace(t, "", "topic", "trim", "orders", "views", "--before", "end", "--brokers", addr).want(t, 0)
		// Neither the results nor the checkpoint may expire, however old the archive gets.
		millrace(t, "", "config", "set", "topic/stream.running", "retention.ms=-1", "--brokers", addr).want(t, 0)
		millrace(t, "", "config", "set", "topic/sql.changelog", "delete.retention.ms=3000000000000", "--brokers", addr).want(t, 0)
		b.stop(t) // writes a checkpoint
		b, kill = run(dir, "", "--rebuild-state", "edited")
		feedJoins(t, b, addr, "sql", 1)
		return b, kill
	}
	dir := t.TempDir()
	b, _ := begin(dir)
	if err := os.WriteFile(filepath.Join(r.dir, "sql.want"), []byte(finishSQL(t, b, addr, dir)), 0o644); err != nil {
		t.Fatal(err)
	}

	dir = t.TempDir()
	_, kill := begin(dir)
	if !strings.Contains(strings.Join(currentRows(t, addr, "sql.splits"), ""), `"base":`) {
		t.Fatal("the last epoch has written no delta")
	}
	kill()
	pack(t, dir, filepath.Join(r.dir, "sql.tar.gz"))
}

func (r release) keepChain(t *testing.T) {
	dir, tier := t.TempDir(), t.TempDir()
	addr := ownAddress(t)
	node, killNode := r.start(t, dir, "server", "--data", ".", "--listen", addr, "--registry-listen", "none",
		"--tier", tier, "--config", "log.retention.check.interval.ms=200")
	node.until(t, "listening on")
	for topic, partitions := range map[string]string{"views": "2", "plans": "1", "offers": "1", "orders": "1", "seen": "1"} {
		millrace(t, "", "topic", "create", topic, "--partitions", partitions, "--brokers", addr).want(t, 0)
	}
	produceTo(t, addr, "plans", 0, `{"user": "ann", "plan": "free", "at": "2026-01-01T00:00:00Z"}`, `{"user": "ann", "plan": "paid", "at": "2026-01-01T00:20:00Z"}`)
	produceTo(t, addr, "offers", 0, `{"user": "ann", "offer": "tea", "at": "2026-01-01T00:00:00Z"}`, `{"user": "ann", "offer": "cake", "at": "2026-01-01T00:30:00Z"}`)
	workers, kill := r.startChain(t, addr)
	untilOutput(t, "in 2 shards", "pipeline", "status", "chain", "--brokers", addr)
	produceTo(t, addr, "views", 0, viewAt(1, "00:05"), viewAt(4, "02:10"))
	produceTo(t, addr, "views", 1, viewAt(2, "00:10"))
	untilOutput(t, "[1]", "consume", "stream.timed", "--brokers", addr)
	produceTo(t, addr, "orders", 0, `{"user": "ann", "page": 1}`, `{"user": "ann", "page": 2}`)
	untilOutput(t, "[1,2]", "consume", "stream.untimed", "--brokers", addr)
	untilOutput(t, "clocks", "consume", "behind.splits", "--format", `%k\n`, "--brokers", addr)
	workers[2].stop(t)
	kill()
	r.deleteAndRestore(t, addr, tier, "orders", func() {})
	killNode()
	pack(t, dir, filepath.Join(r.dir, "chain.tar.gz"))
}

func (r release) keepUnread(t *testing.T) {
	dir, addr := t.TempDir(), ownAddress(t)
	node, killNode := r.start(t, dir, "server", "--data", ".", "--listen", addr, "--registry-listen", "none")
	node.until(t, "listening on")
	for topic, partitions := range map[string]string{"views": "2", "orders": "1", "seen": "2", "forwarded": "1"} {
		millrace(t, "", "topic", "create", topic, "--partitions", partitions, "--brokers", addr).want(t, 0)
		millrace(t, "", "config", "set", "topic/"+topic, "retention.ms=-1", "--brokers", addr).want(t, 0)
	}
	counts, _ := r.startWorker(t, addr, "counts.yaml")
	counts.until(t, "running counts")
	counts.stop(t)

	_, killWriter := r.startWorker(t, addr, "unread.yaml")
	_, killRouter := r.startWorker(t, addr, "router.yaml")
	produceTo(t, addr, "views", 0, itemOf("ann", "a", 3600, "01T00:05"), itemOf("ann", "b", 0, "01T02:10"))
	untilOutput(t, "02:10", "consume", "forwarded", "--brokers", addr)
	produceTo(t, addr, "views", 1, itemOf("ann", "c", 0, "01T00:10"), itemOf("ann", "d", 0, "01T00:20"))
	untilOutput(t, "00:20", "consume", "forwarded", "--brokers", addr)
	// Ann's state exceeds 256 bytes, and her timer is due after the kill. Bob's is due in a century.
	produceTo(t, addr, "orders", 0, itemOf("ann", strings.Repeat("long ", 60), 0, ""), itemOf("ann", "tea", 30, ""))
	produceTo(t, addr, "orders", 0, itemOf("bob", "cake", 100*365*24*3600, ""), itemOf("cyd", "jam", 1, ""))
	untilOutput(t, "jam", "consume", "stream.untimed", "--brokers", addr)
	killWriter()
	killRouter()
	if rows := currentRows(t, addr, "stream.untimed"); len(rows) != 1 {
		t.Fatalf("a timer has fired before the kill: %s", rows)
	}
	millrace(t, "", "config", "set", "topic/stream.untimed", "retention.ms=-1", "--brokers", addr).want(t, 0)
	killNode()
	pack(t, dir, filepath.Join(r.dir, "unread.tar.gz"))
}

func (r release) keepRewound(t *testing.T) {
	dir, addr := t.TempDir(), ownAddress(t)
	node, killNode := r.start(t, dir, "server", "--data", ".", "--listen", addr, "--registry-listen", "none")
	node.until(t, "listening on")
	// The topic with the times of arrival takes its retention from orders.
	for _, topic := range []string{"orders", "views", "refunds", "refunded", "seen", "stream.stamped", "stream.best"} {
		millrace(t, "", "topic", "create", topic, "--partitions", "1", "--brokers", addr).want(t, 0)
		millrace(t, "", "config", "set", "topic/"+topic, "retention.ms=-1", "--brokers", addr).want(t, 0)
	}

	produceTo(t, addr, "refunded", 0, `{"cents": 1000}`) // another producer's record, which stays valid
	produceTo(t, addr, "refunds", 0, `{"cents": 1}`)
	retired := []string{"run", r.pipeline(t, "retired.yaml", "", ""), "--brokers", addr, "--data", ".", "--admin-listen", "none"}
	r.run(t, t.TempDir(), retired...)
	r.run(t, t.TempDir(), "pipeline", "rewind", "retired", "--to", "earliest", "--downstream", "--yes", "--brokers", addr)
	r.run(t, t.TempDir(), retired...)
	r.run(t, t.TempDir(), "pipeline", "delete", "retired", "--yes", "--brokers", addr)

	produceTo(t, addr, "stream.stamped", 0, `{"cents": 1000, "seen": "2026-01-01T00:00:00Z"}`)
	total := 1000
	order := func(cents ...int) { // in a run each, so that a rewind point follows every order
		for _, c := range cents {
			stop := r.startRewound(t, addr)
			total += c
			orderAndWait(t, addr, c, total)
			stop()
		}
	}
	order(1, 2, 4)
	r.rewindToOrder(t, addr, 4)

	stop := r.startRewound(t, addr)
	produceTo(t, addr, "views", 0, viewWithExtras(9, "01T02:10"))
	untilOutput(t, "02:10", "consume", "seen", "--brokers", addr)
	produceTo(t, addr, "views", 0, viewWithExtras(1, "01T00:10"), viewWithExtras(2, "01T00:20"))
	untilOutput(t, "00:20", "consume", "seen", "--brokers", addr)
	stop()
	order(8, 16, 32)
	r.rewindToOrder(t, addr, 16)
	killNode()
	pack(t, dir, filepath.Join(r.dir, "rewound.tar.gz"))
}

func (r release) keepUnbounded(t *testing.T) {
	r.keepClicks(t, "unbounded", []string{"windows", "shared", "shared", "closed", "once", "latest"}, func(addr string) {
		untilOutput(t, "in 2 shards", "pipeline", "status", "shared", "--brokers", addr)
		produceTo(t, addr, "clicks", 0, earlierClicks...)
		untilCommitted(t, addr, len(earlierClicks), "windows", "shared", "closed", "once", "latest")
		untilCounts(t, addr, "shared:shared", "a 00:00:00 2", "a 00:01:00 1", "b 00:00:00 2")
	})
}

func (r release) keepUnboundedChain(t *testing.T) {
	r.keepClicks(t, "unbounded-chain", []string{"minutes", "hours", "overall", "peak"}, func(addr string) {
		produceTo(t, addr, "clicks", 0, earlierClicks...)
		untilCommitted(t, addr, len(earlierClicks), "minutes")
		untilRows(t, addr, "overall", `{"n":8}`)
		untilRows(t, addr, "peak", `{"n":5}`)
		untilOutput(t, "2026-01-01T00:0", "pipeline", "status", "hours", "-o", "json", "--brokers", addr) // its watermark
	})
}

func (r release) keepCorrected(t *testing.T) {
	r.keepClicks(t, "corrected", []string{"windows", "shared", "shared", "latest"}, func(addr string) {
		untilOutput(t, "in 2 shards", "pipeline", "status", "shared", "--brokers", addr)
		produceTo(t, addr, "clicks", 0, earlierClicks...)
		untilCommitted(t, addr, len(earlierClicks), "windows", "shared", "latest")
		untilCounts(t, addr, "shared:shared", "a 00:00:00 3", "a 00:01:00 1", "a 00:03:00 1", "b 00:00:00 2", "b 00:03:00 1")
	})
}

// keepClicks starts a worker for each name, calls feed, and kills all. It must end before the clock closes a window.
func (r release) keepClicks(t *testing.T, archive string, pipelines []string, feed func(addr string)) {
	dir, addr := t.TempDir(), ownAddress(t)
	node, killNode := r.start(t, dir, "server", "--data", ".", "--listen", addr, "--registry-listen", "none")
	node.until(t, "listening on")
	millrace(t, "", "config", "set", "broker", "log.retention.ms=-1", "--brokers", addr).want(t, 0)
	millrace(t, "", "topic", "create", "clicks", "--partitions", "1", "--brokers", addr).want(t, 0)
	var kills []func()
	for i, name := range pipelines {
		b, kill := r.start(t, t.TempDir(), "run", r.pipeline(t, name+".yaml", "", ""), "--brokers", addr, "--data", ".", "--worker", fmt.Sprint(i))
		b.until(t, "running "+name)
		kills = append(kills, kill)
	}
	feed(addr)
	for _, kill := range kills {
		kill()
	}
	killNode()
	pack(t, dir, filepath.Join(r.dir, archive+".tar.gz"))
}

// deleteAndRestore brings a topic back from a backup that has all its records. It calls meanwhile while the topic is gone.
func (r release) deleteAndRestore(t *testing.T, addr, tier, topic string, meanwhile func()) {
	dir, source := t.TempDir(), ownAddress(t)
	millrace(t, "", "config", "set", "broker", "backup.interval.ms=3600000", "--brokers", addr).want(t, 0)
	untilOutput(t, "restored the backup", "cluster", "restore", "--data", dir, "--tier", tier, "--tier-read-only", "--topic", topic, "--yes")
	millrace(t, "", "topic", "delete", topic, "--brokers", addr).want(t, 0)
	meanwhile()
	drill, kill := r.start(t, dir, "server", "--data", ".", "--listen", source, "--registry-listen", "none", "--tier", tier, "--tier-read-only")
	defer kill()
	drill.until(t, "listening on")
	millrace(t, "", "cluster", "import", "--source", source, "--topic", topic, "--cut-over", "--yes", "--brokers", addr).want(t, 0)
}

// holdCommits leaves commits to tables unanswered, and reports each. Only those to shop.orders take effect.
func holdCommits(lake *icebergtest.Server) <-chan struct{} {
	commits := make(chan struct{}, 100)
	lake.Intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Method != http.MethodPost || !strings.Contains(r.URL.Path, "/tables/") {
			server.ServeHTTP(w, r)
			return
		}
		if strings.HasSuffix(r.URL.Path, "/orders") {
			server.ServeHTTP(httptest.NewRecorder(), r)
		}
		_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice the client's end
		commits <- struct{}{}
		<-r.Context().Done()
	})
	return commits
}

// pack is the inverse of unpack.
func pack(t *testing.T, dir, archive string) {
	t.Helper()
	f, err := os.Create(archive)
	if err != nil {
		t.Fatal(err)
	}
	z, _ := gzip.NewWriterLevel(f, gzip.BestCompression) // the level is valid
	w := tar.NewWriter(z)
	if err := errors.Join(w.AddFS(os.DirFS(dir)), w.Close(), z.Close(), f.Close()); err != nil {
		t.Fatal(err)
	}
}
