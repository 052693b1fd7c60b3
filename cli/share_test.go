package cli

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// queueTest has a topic and a share group of one name, for which Q stands in commands.
type queueTest struct {
	*testing.T
	addr, name string
}

func (q queueTest) args(command string) []string {
	return append(strings.Fields(strings.ReplaceAll(command, "Q", q.name)), "--brokers", q.addr)
}

// want runs a command. It compares texts without regard to the width of columns.
func (q queueTest) want(command string, status int, texts ...string) {
	q.Helper()
	o := millrace(q.T, "", q.args(command)...)
	o.stdout = strings.Join(strings.Fields(o.stdout), " ")
	o.want(q.T, status, texts...)
}

func (q queueTest) fill(values ...string) {
	q.Helper()
	q.want("config set group/Q share.auto.offset.reset=earliest", 0)
	millrace(q.T, strings.Join(values, "\n"), q.args("produce Q")...).want(q.T, 0)
}

func (q queueTest) takes(flags string, values ...string) {
	q.Helper()
	o := millrace(q.T, "", q.args("consume Q --share Q "+flags)...)
	if got := slices.Sorted(strings.FieldsSeq(o.stdout)); o.status != 0 || !slices.Equal(got, values) {
		q.Fatalf("got %+v, want %v", o, values)
	}
}

func (q queueTest) must(err error) {
	q.Helper()
	if err != nil {
		q.Fatal(err)
	}
}

func TestShareGroups(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	for name, test := range map[string]func(queueTest){
		"commands": shareCommands, "count": shareCount, "file": shareIntoFile, "pipe": shareIntoPipe, "refusals": shareRefusals,
		"added": shareAddedPartition, "registry": shareWithoutRegistry,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(queueTest{t, addr, name})
		})
	}
}

func shareCommands(q queueTest) {
	millrace(q.T, "a\nb\nc\n", q.args("produce Q")...).want(q.T, 0)
	q.want("config set group/Q-new share.auto.offset.reset=latest", 0)
	q.want("consume Q --share Q-new", 0, "skips the records", "group seek commands-new --to start --topic commands")
	q.takes("-n 1", "a")
	q.want("group list", 0, "commands share Empty")
	q.want("group describe Q", 0, "type share", "lag 2", "FIRST-UNFINISHED", "commands 0 1 0 3 2 0")
	q.want("group seek Q-copy --to-group Q", 0, "commands 0 - 1")

	member := start(q.T, q.args("consume Q --share Q --follow")...)
	member.untilRows(q.T)
	q.want("group describe Q", 0, "members 1")
	q.want("group seek Q --to end", 1, "stop its consumers")
	q.want("group offset-delete Q --topic Q", 1, "stop its consumers")
	q.want("group delete Q", 1, "has members", "session timeout")
	outcome{member.stop(q.T), "", member.stderr.String()}.want(q.T, 0)

	q.want("group seek Q --to-group Q-copy", 0)
	q.takes("", "b", "c")
	q.want("group offset-delete Q --topic Q:0", 2, "write --topic commands")
	q.want("group offset-delete Q --topic Q", 0)
	q.want("group describe Q", 0, "lag -")
	q.want("group delete Q", 0)
	q.want("group describe Q", 1, "no such group")
}

// A count costs the later records no delivery.
func shareCount(q queueTest) {
	q.fill("a", "b", "c", "d", "e", "f")
	q.takes("-n 1", "a")
	q.takes("-n 2", "b", "c")
	cl, err := kgo.NewClient(kgo.SeedBrokers(q.addr), kgo.ShareGroup(q.name), kgo.ConsumeTopics(q.name), kgo.FetchMaxWait(50*time.Millisecond))
	q.must(err)
	defer cl.Close()
	ctx := testwait.Context(q)
	for offset := int64(0); offset < 5; {
		fetched := cl.PollFetches(ctx)
		q.must(fetched.Err())
		for r := range fetched.RecordsAll() {
			// franz-go can start one more fetch as a poll returns, which gets offset 3.
			if offset = r.Offset; offset < 3 || offset > 3 && r.DeliveryCount() != 1 {
				q.Errorf("delivery %d of offset %d", r.DeliveryCount(), offset)
			}
		}
	}
}

func shareIntoFile(q queueTest) {
	q.fill("a", "b")
	cl, err := kgo.NewClient(kgo.SeedBrokers(q.addr))
	q.must(err)
	defer cl.Close()
	q.must(cl.ProduceSync(q.Context(), &kgo.Record{Topic: q.name, Key: []byte{}, Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("v")}, {Key: "null"}}}).FirstErr())
	path := file(q.T, "out", "")
	into := func(mode int) outcome {
		out, err := os.OpenFile(path, mode, 0)
		q.must(err)
		defer out.Close()
		var stderr lockedBuffer
		return outcome{Run(q.Context(), q.args("consume Q --share Q -o json"), nil, out, &stderr), "", stderr.String()}
	}
	into(os.O_RDONLY).want(q.T, 1, "write "+path)
	into(os.O_WRONLY).want(q.T, 0)
	got, err := os.ReadFile(path)
	q.must(err)
	if want := millrace(q.T, "", q.args("consume Q -o json")...).stdout; string(got) != want {
		q.Errorf("the file has\n%swant\n%s", got, want)
	}
}

// A record that is still in the pipe when its reader ends is not accepted.
func shareIntoPipe(q queueTest) {
	if runtime.GOOS != "linux" {
		q.Skip("only Linux shows whether a pipe has been read")
	}
	q.fill("a", "bb", "c", "d")
	cmd := exec.CommandContext(testwait.Context(q), program(q.T), q.args("consume Q --share Q --follow")...)
	pipe, err := cmd.StdoutPipe()
	q.must(err)
	q.must(cmd.Start())
	_, err = bufio.NewReader(pipe).ReadString('\n') // it takes all that the pipe holds, as head does
	q.must(err)
	_, err = pipe.Read(make([]byte, 1))
	q.must(err)
	q.must(pipe.Close())
	q.must(cmd.Wait())
	q.want("group describe Q", 0, "members 0", "lag 3")
	q.takes("", "bb", "c", "d")
}

func shareRefusals(q queueTest) {
	q.want("consume Q --share Q", 1, "topic refusals does not exist")
	q.want("consume Q --share=", 2, "name a share group")
	q.want("consume Q --share Q --from start", 2, "group seek refusals")
	q.want("consume Q --share Q -p 0", 2, "assigns the partitions")
	q.want("consume Q --share Q --uncommitted", 2, "share.isolation.level")
	q.want("config set group/Q share.record.lock.duration.ms=300000", 1, "--config group.share.max.record.lock.duration.ms=300000 ")
	q.fill("a")
	q.want("group seek Q --to start --topic Q", 0)
	q.want("consume Q --share Q", 1, "a consumer group has this name")
	q.want("group delete Q", 0)
	member := start(q.T, q.args("consume Q --share Q --follow")...)
	member.untilRows(q.T)
	q.want("topic delete Q", 0)
	outcome{member.status(q.T), "", member.stderr.String()}.want(q.T, 1)
}

// A partition counts even if no member has seen it.
func shareAddedPartition(q queueTest) {
	q.fill("a")
	q.takes("", "a")
	q.want("topic add-partitions Q --to 2", 0)
	millrace(q.T, "b\nc\n", q.args("produce Q --partition 1")...).want(q.T, 0)
	q.want("group describe Q", 0, "lag 2")
	q.want("group seek Q --to end", 0)
	q.takes("")
}

func shareWithoutRegistry(q queueTest) {
	var up atomic.Bool
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !up.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, `{"schema": "\"int\""}`)
	}))
	defer registry.Close()
	q.fill("\x00\x00\x00\x00\x01\x54")
	member := start(q.T, q.args("consume Q --share Q --decode --registry "+registry.URL)...)
	member.until(q.T, "holding offset 0")
	up.Store(true)
	outcome{member.status(q.T), member.stdout.String(), ""}.want(q.T, 0, "42")
}

func TestShareGroupsWithoutTheTier(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	data := t.TempDir()
	n := startTiered(t, data, "--tier", t.TempDir())
	n.createClicks(t)
	n.stop(t)
	n = startTiered(t, data)
	var members []*background
	for group, reset := range map[string]string{"all": "earliest", "recent": "by_duration:PT1H"} {
		millrace(t, "", n.args("config set group/"+group+" share.auto.offset.reset="+reset)...).want(t, 0)
		members = append(members, start(t, n.args("consume clicks --share "+group)...))
	}
	for _, member := range members {
		member.until(t, "cannot read from its disk or tier")
	}
	for _, member := range members {
		if len(member.done) > 0 {
			t.Errorf("the command has ended although a record waits:\n%s", member.stderr.String())
		}
	}
}
