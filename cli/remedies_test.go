package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const copyOfOrders = "pipeline: p\nsources: {s: {topic: orders, schema: {n: int64}}}\nsinks: {out: {from: s, topic: copies}}"

// commandsIn returns the arguments of each command that a message quotes.
func commandsIn(message string) (commands [][]string) {
	for _, quoted := range regexp.MustCompile("`millrace (.*?)`").FindAllStringSubmatch(message, -1) {
		commands = append(commands, strings.Fields(quoted[1]))
	}
	return commands
}

func TestTheRemedyForAnOpenTransactionWorks(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	millrace(t, "", "topic", "create", "orders", "--partitions", "1", "-b", addr).want(t, exitOK)
	start(t, "run", file(t, "p.yaml", copyOfOrders), "-b", addr, "--data", t.TempDir()).until(t, "running p")
	hung, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.TransactionalID("shop-7"), kgo.TransactionTimeout(10*time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer hung.Close()
	if err := errors.Join(hung.BeginTransaction(), hung.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(`{"n":1}`)}).FirstErr()); err != nil {
		t.Fatal(err)
	}
	produceTo(t, addr, "orders", 0, `{"n":2}`)

	status := []string{"pipeline", "status", "p", "-b", addr}
	untilOutput(t, "for an open transaction in partition orders/0", status...)
	millrace(t, "", append(status, "-o", "json")...).want(t, exitOK, `"lag_rows": 2`, `"cause": "transaction"`)
	advised := commandsIn(millrace(t, "", status...).stdout)
	if len(advised) != 2 {
		t.Fatalf("the status advises %q", advised)
	}
	millrace(t, "", append(advised[0], "-b", addr)...).want(t, exitOK, "shop-7")
	advised[1][slices.Index(advised[1], "ID")] = "shop-7"
	millrace(t, "", append(advised[1], "-b", addr)...).want(t, exitOK)
	untilOutput(t, `{"n":2}`, "consume", "copies", "-b", addr)
}

func TestAWriterWaitsForItsTopicToBeRestored(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	addr, tier := ownAddress(t), t.TempDir()
	start(t, "server", "--data", t.TempDir(), "--listen", addr, "--tier", tier, "--config", "log.retention.check.interval.ms=200").until(t, "listening on")
	millrace(t, "", "topic", "create", "copies", "--partitions", "4", "-b", addr).want(t, exitOK)
	run := []string{"run", file(t, "p.yaml", copyOfOrders), "-b", addr, "--data", t.TempDir()}
	w := start(t, run...)
	w.until(t, "running p")
	produceTo(t, addr, "orders", 0, `{"n":1}`)
	untilOutput(t, `{"n":1}`, "consume", "copies", "-b", addr)
	w.stop(t)
	release{program: program(t)}.deleteAndRestore(t, addr, tier, "copies", func() {
		millrace(t, "", run...).want(t, exitFailed, "topic copies was deleted", "bring it back from a backup")
	})
	start(t, run...)
	produceTo(t, addr, "orders", 0, `{"n":2}`)
	untilOutput(t, `{"n":2}`, "consume", "copies", "-b", addr)
	millrace(t, "", "consume", "copies", "-b", addr).want(t, exitOK, `{"n":1}`)
}

func TestATopicThatAReleaseWroteIsNotCreatedAgain(t *testing.T) {
	t.Parallel()
	archive, dir := stateArchives(t, "unread")[0], t.TempDir()
	unpack(t, archive, dir)
	addr, _ := server(t, dir)
	millrace(t, "", "topic", "delete", "forwarded", "-b", addr).want(t, exitOK)
	run := []string{"run", filepath.Join(filepath.Dir(archive), "router.yaml"), "-b", addr, "--data", t.TempDir(), "--worker", "a"}
	refused := millrace(t, "", run...)
	refused.want(t, exitFailed, "topic forwarded was deleted")
	advised := commandsIn(refused.stderr)
	millrace(t, "", append(advised[len(advised)-1], "-b", addr)...).want(t, exitOK)
	start(t, run...).until(t, "running router")
}

// For rows that were a few seconds out of order, the run advised max_ahead: 1ms.
func TestTheRemedyForDisorderWorks(t *testing.T) {
	const pipeline = `pipeline: p
sources: {s: {file: in.jsonl, format: json, schema: {at: timestamp(ms)}, event_time: {field: at, out_of_order: %s}}}
operators: {o: {from: s, aggregate: {window: {tumbling: 1h}, compute: {n: count()}}}}
sinks: {out: {from: o, stdout: {}, format: json}}`
	rows := "{\"at\":3600000}\n"
	for ms := range 200 {
		rows += fmt.Sprintf("{\"at\":%d}\n", 3_599_800+ms)
	}
	rows += "{\"at\":3602000}\n"
	inFolder(t, map[string]string{"in.jsonl": rows, "p.yaml": fmt.Sprintf(pipeline, "0s")})
	run := []string{"run", "p.yaml", "--data", "data", "--listen", "none", "-q"}
	first := millrace(t, "", run...)
	first.want(t, exitOK, "lack 200 rows", "kept in topic p.pipeline-late", "raise out_of_order")
	advised := commandsIn(first.stderr)
	if strings.Contains(first.stderr, "max_ahead") || len(advised) != 1 {
		t.Fatalf("the run says:\n%s", first.stderr)
	}
	if err := os.WriteFile("p.yaml", fmt.Appendf(nil, pipeline, "1s"), 0o644); err != nil {
		t.Fatal(err)
	}
	millrace(t, "", append(advised[0], "--data", "data", "--yes")...).want(t, exitOK)
	millrace(t, "", run...).want(t, exitOK, `"n":200`)
}
