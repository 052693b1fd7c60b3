package cli

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/kafka/client"
)

// namesake runs files that all name their pipeline shop, over one topic.
type namesake struct {
	t    *testing.T
	addr string
}

const (
	namesakeHead  = "pipeline: shop\nsources:\n  orders: {topic: {name: orders, end: latest}, schema: {id: int64}}\n"
	archivesAll   = namesakeHead + "sinks:\n  archive: {from: orders, topic: archive}\n"
	picksEvenRows = namesakeHead + "operators:\n  even: {from: orders, filter: id % 2 == 0}\nsinks:\n  evens: {from: even, topic: evens}\n"
)

func newNamesake(t *testing.T) namesake {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	n := namesake{t, addr}
	n.command("topic", "create", "orders", "--partitions", "1").want(t, 0)
	return n
}

func (n namesake) command(args ...string) outcome {
	return millrace(n.t, "", append(args, "--brokers", n.addr)...)
}

func (n namesake) run(name, text string, flags ...string) outcome {
	return n.command(append([]string{"run", file(n.t, name, text), "--data", n.t.TempDir(), "--admin-listen", "none"}, flags...)...)
}

func (n namesake) order(ids ...string) {
	for _, id := range ids {
		produceTo(n.t, n.addr, "orders", 0, `{"id":`+id+`}`)
	}
}

func (n namesake) wantArchive(ids string) {
	n.t.Helper()
	n.command("query", "SELECT id FROM 'shop:archive' ORDER BY id", "-o", "csv").wantAnswer(n.t, "id;"+ids)
}

// consume commits an offset in the group shop, as an application would.
func (n namesake) consume(offset int64) {
	conn, err := client.Connect(n.t.Context(), client.ConnectOptions{Seeds: []string{n.addr}})
	if err != nil {
		n.t.Fatal(err)
	}
	defer conn.Close()
	offsets := map[client.TopicPartition]client.Committed{{Topic: "orders"}: {Offset: offset, LeaderEpoch: -1}}
	if err := client.New(conn.Cluster(), client.Options{}).CommitOffsets(n.t.Context(), client.GroupMeta{Group: "shop", Generation: -1}, offsets); err != nil {
		n.t.Fatal(err)
	}
}

// A new pipeline with the name of an application's group skipped what the application had read, and took the rest from it.
func TestAPipelineLeavesAnApplicationsGroupAlone(t *testing.T) {
	n := newNamesake(t)
	n.order("1", "2")
	n.consume(2)
	n.run("shop.yaml", archivesAll).want(t, 1, "another program has committed", "orders/0 is at 2", "another name")
	n.run("shop.yaml", strings.Replace(archivesAll, "name: orders", "name: refunds", 1)).want(t, 1, "another program has committed")
	n.command("topic", "describe", "shop.splits").want(t, 1)
	n.command("pipeline", "delete", "shop", "--yes").want(t, 0, "offsets of another program")

	n.run("shop.yaml", archivesAll, "--moved-offsets", "accept").want(t, 0)
	n.order("3")
	n.run("shop.yaml", archivesAll).want(t, 0)
	n.wantArchive("3")
}

func TestAFirstStartFollowsASeek(t *testing.T) {
	n := newNamesake(t)
	n.order("1", "2")
	n.command("group", "seek", "shop", "--topic", "orders", "--to", "1").want(t, 0)
	n.run("shop.yaml", archivesAll).want(t, 0)
	n.wantArchive("2")
}

// Between two scheduled runs an application consumed in the pipeline's group, and the next run skipped those records.
func TestAPipelineNoticesAConsumerInItsGroup(t *testing.T) {
	n := newNamesake(t)
	n.order("1")
	n.run("shop.yaml", archivesAll).want(t, 0)
	n.order("2")
	n.consume(2)
	n.run("shop.yaml", archivesAll).want(t, 1, "another program has committed", "--moved-offsets undo")
	n.run("shop.yaml", archivesAll, "--moved-offsets", "undo").want(t, 0)
	n.run("shop.yaml", archivesAll).want(t, 0)
	n.wantArchive("1;2")
}

// A file was copied for another job and kept its name. It consumed rows for both jobs, and the first job's topic lacked them.
func TestACopyOfAFileIsRefused(t *testing.T) {
	n := newNamesake(t)
	n.order("1")
	n.run("shop.yaml", archivesAll).want(t, 0)
	n.order("2")
	n.run("shop.yaml", picksEvenRows).want(t, 1, "none of the targets of shop.yaml", "name of its own", "--drop-state archive")
	n.run("evens.yaml", strings.Replace(picksEvenRows, "evens:", "archive:", 1)).want(t, 1, "none of the targets of shop.yaml")
	n.run("renamed.yaml", archivesAll).want(t, 0)
	n.wantArchive("1;2")

	n.run("renamed.yaml", strings.Replace(archivesAll, "topic: archive", "topic: moved", 1)).want(t, 0)
	n.run("evens.yaml", picksEvenRows, "--drop-state", "archive").want(t, 0)
	n.run("shop.yaml", archivesAll, "--drop-state", "evens").wantWithout(t, "", "has missed") // no row was read meanwhile
}

var printedRewind = regexp.MustCompile("`millrace (pipeline rewind [^`]+)`")

// A sink was out of the file for one run, and its topic silently lacked the rows of that run.
func TestASinkThatReturnsHasMissedRows(t *testing.T) {
	n := newNamesake(t)
	const both = picksEvenRows + "  archive: {from: orders, topic: archive}\n"
	n.order("1")
	n.run("shop.yaml", both).want(t, 0)
	n.order("2", "3")
	n.run("shop.yaml", picksEvenRows).want(t, 0)
	refusal := n.run("shop.yaml", both)
	refusal.want(t, 1, "sink archive: its target has missed", "--drop-state archive")
	n.command(append(strings.Fields(printedRewind.FindStringSubmatch(refusal.stderr)[1]), "--yes")...).want(t, 0)
	n.run("shop.yaml", both).want(t, 0)
	n.wantArchive("1;2;3")

	n.order("4")
	n.run("shop.yaml", picksEvenRows).want(t, 0)
	n.run("shop.yaml", both, "--drop-state", "archive").want(t, 0, "has missed")
	n.order("5")
	n.run("shop.yaml", both).want(t, 0)
	n.wantArchive("1;2;3;5")
}

func TestASinkThatReturnsHasMissedAFilesRows(t *testing.T) {
	t.Chdir(t.TempDir())
	const head = "pipeline: shop\nsources:\n  orders: {file: in.jsonl, schema: {id: int64}}\nsinks:\n"
	run := func(input, sink string) outcome {
		writeFiles(t, map[string]string{"in.jsonl": input, "shop.yaml": head + "  out: {from: orders, file: " + sink + "}\n"})
		return millrace(t, "", "run", "shop.yaml", "--data", "data", "--listen", "none", "--admin-listen", "none")
	}
	const one, two = `{"id":1}` + "\n", `{"id":2}` + "\n"
	run(one, "a.jsonl").want(t, 0)
	run(one+two, "b.jsonl").want(t, 0)
	run(one+two, "a.jsonl").want(t, 1, "has missed", "rewind shop.yaml --to earliest")
	if err := os.Remove("a.jsonl"); err != nil {
		t.Fatal(err)
	}
	millrace(t, "", "pipeline", "rewind", "shop.yaml", "--to", "earliest", "--data", "data", "--yes").want(t, 0)
	run(one+two, "a.jsonl").want(t, 0)
	wantFile(t, "a.jsonl", one+two)
}

// Two jobs under one name shared the input silently if they only printed, or wrote the same relative path in two folders.
func TestACopyWithoutATopicIsRefused(t *testing.T) {
	addr, _ := server(t, t.TempDir())
	n := namesake{t, addr}
	n.command("topic", "create", "orders").want(t, 0)
	n.order("1")
	prints := func(sink string) string { return namesakeHead + "sinks:\n  " + sink + ": {from: orders, stdout: {}}\n" }
	n.run("a.yaml", prints("all")).want(t, 0)
	n.run("b.yaml", prints("some")).want(t, 1, "none of the targets of a.yaml")
	n.run("b.yaml", prints("all")).want(t, 0)

	const writes = namesakeHead + "sinks:\n  out: {from: orders, file: out.jsonl}\n"
	t.Chdir(t.TempDir())
	n.run("b.yaml", writes).want(t, 0)
	t.Chdir(t.TempDir())
	n.run("c.yaml", writes).want(t, 1, "none of the targets of b.yaml")
}
