package ask_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/held"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log"
)

var whole = ask.Query{Source: "p:t", Select: []string{"k", "v", "record_partition", "record_offset", "record_time"}}

// checkHeld fails unless a table's rows came from memory, which has no replaced ones.
func (f *fixture) checkHeld() {
	f.Helper()
	if got := f.check(whole); got.err != nil || got.Read != got.Rows {
		f.Fatalf("the query read %d records for %d rows: %v", got.Read, got.Rows, got.err)
	}
}

// fetchedBy returns how many bytes of records a query fetches.
func (f *fixture) fetchedBy(q ask.Query) int64 {
	f.Helper()
	f.cluster.fetched.Store(0)
	f.must(f.ask(q).err)
	return f.cluster.fetched.Load()
}

func TestHeldRowsEqualTheLogInRandomHistories(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	onLog(t, func(f *fixture) {
		f.addTable("t")
		for step := range testseed.Size(150, 1000) {
			for range 1 + random.IntN(4) {
				f.write("t", fmt.Sprint(random.IntN(30), []string{"", "=", fmt.Sprint("=", step)}[random.IntN(3)]))
			}
			if random.IntN(4) == 0 { // while the transaction is open
				f.checkHeld()
			}
			f.end(random.IntN(4) > 0)
			switch n := random.IntN(60); {
			case n < 15:
				time.Sleep(compaction)
			case n < 18:
				tp := client.TopicPartition{Topic: "t", Partition: random.Int32N(partitions)}
				starts, ends, err := logrange.Bounds(f.Context(), f.client, client.LastStable, tp)
				f.must(err)
				f.must(f.client.DeleteRecords(f.Context(), tp, max(starts[tp], ends[tp]-random.Int64N(20))))
			case n < 19:
				f.must(f.client.DeleteTopics(f.Context(), "t"))
				f.connect()
				f.createTopic("t", "compact,delete")
			}
		}
	})
}

func TestHeldRowsAreRepackedAcrossBatches(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	onLog(t, func(f *fixture) {
		f.memory = held.NewStore(16 << 20)
		f.addTable("t")
		for round := range 6 {
			var rows []string
			for range 12_000 {
				rows = append(rows, fmt.Sprint(random.IntN(25_000), []string{"", "=a", fmt.Sprint("=", round)}[random.IntN(3)]))
			}
			f.commit("t", rows...)
			f.checkHeld()
		}
		for _, sql := range []string{
			"SELECT * FROM 'p:t' ORDER BY v DESC, k LIMIT 7 OFFSET 3",
			"SELECT k FROM 'p:t' WHERE k LIKE '%777' ORDER BY 1",
			"SELECT v, count(*), max(k) FROM 'p:t' GROUP BY v",
			"SELECT count(*) FROM 'p:t' a JOIN 'p:t' b ON a.k = b.v",
		} {
			f.must(f.check(ask.Query{SQL: sql}).err)
		}
	})
}

func TestHeldTableAnswersLikeATable(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "c=1", "a=1", "b=2", "d=2", "c=2", "d")
		for _, q := range []ask.Query{
			{},
			{Select: []string{"v"}, Limit: "2"},
			{Order: []string{"v desc"}},
			{By: []string{"v"}},
			{Compute: []string{"last(k)"}},
			{Compute: []string{"collect(k)"}},
			{Where: "v == '7'"},
			{Select: []string{"record_key"}},
			{Select: []string{"unknown"}},
			{Schema: []string{"v: json"}},
			{Records: true, Order: []string{"k", "v"}},
		} {
			q.Source = "p:t"
			f.check(q)
		}
		f.check(ask.Query{SQL: "SELECT k, v FROM 'p:t'"})
	})
}

func TestHeldWindowsCountOnceIfTheyAreWrittenTwice(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.createTopic("t", "delete")
		f.addTable("t")
		f.outputs.Sinks[0].Table = false
		f.describe()
		f.commit("t", "a=1", "b=1")
		f.checkHeld()
		f.commit("t", "a=2")
		if got := f.check(ask.Query{Source: "p:t"}); got.rows != "k,v\na,2\nb,1\n" {
			f.Errorf("got %q", got.rows)
		}
	})
}

func TestHeldStreamIsReadFromTheStartOfTheRange(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.createTopic("t", "delete")
		f.addTable("t")
		f.outputs.Sinks[0].Table, f.outputs.Sinks[0].Key = false, nil
		f.describe()
		f.commit("t", "old="+strings.Repeat("x", 10_000))
		time.Sleep(3 * time.Hour)
		f.commit("t", "new=1")
		recent, all := ask.Query{Source: "p:t", From: "-1h", Select: []string{"k"}}, ask.Query{Source: "p:t", Select: []string{"k"}, Order: []string{"k"}}
		if got := f.fetchedBy(recent); got > 5000 {
			f.Errorf("fetched %d bytes for the last hour", got)
		}
		for _, c := range []struct {
			q    ask.Query
			want string
		}{{recent, "k\nnew\n"}, {all, "k\nnew\nold\n"}, {recent, "k\nnew\n"}} {
			if got := f.ask(c.q); got.rows != c.want || got.Read != got.Rows {
				f.Errorf("got %q of %d records, want %q", got.rows, got.Read, c.want)
			}
		}
	})
}

func TestTombstoneExpiresWhileNobodyLooks(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "gone=1")
		f.checkHeld()
		f.commit("t", "gone")
		for range 5 {
			f.commit("t", "a=1", "b=1", "c=1", "d=1")
			time.Sleep(compaction)
		}
		if got := f.ask(ask.Query{Source: "p:t", Records: true}); got.Notes != nil {
			f.Fatalf("the log still has the tombstone: %v", got.Notes)
		}
		f.checkHeld()
	})
}

func TestRecreatedTopicWithTheSameOffsets(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "a=1")
		f.checkHeld()
		f.must(f.client.DeleteTopics(f.Context(), "t"))
		f.connect()
		f.createTopic("t", "compact")
		f.commit("t", "a=2")
		f.checkHeld()
	})
}

func TestOnlyNewRecordsAreFetched(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "large="+strings.Repeat("x", 10_000))
		f.checkHeld()
		for _, commit := range []bool{true, false, true} {
			f.write("t", "a=1")
			f.end(commit)
			if got := f.fetchedBy(whole); got > 200 {
				f.Errorf("fetched %d bytes for a record and its marker", got)
			}
		}
		f.describe() // as a worker does when it starts again
		if got := f.fetchedBy(whole); got > 1000 {
			f.Errorf("fetched %d bytes for the same description", got)
		}
	})
}

func TestHeldQueryAsksOnceAboutEachTopic(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.write("t", "a=1")
		f.end(true)
		f.checkHeld()
		var asked []string
		f.cluster.after = func(req kmsg.Request, _ kmsg.Response) {
			if metadata, ok := req.(*kmsg.MetadataRequest); ok {
				asked = append(asked, *metadata.Topics[0].Topic)
			}
		}
		f.must(f.ask(whole).err)
		if got := strings.Join(asked, " "); got != "p.pipeline-status t" {
			f.Errorf("asked about %s", got)
		}
	})
}

func TestAnotherLeaderMayHaveOtherRecords(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "large="+strings.Repeat("x", 10_000))
		f.cluster.after = func(_ kmsg.Request, resp kmsg.Response) {
			if metadata, ok := resp.(*kmsg.MetadataResponse); ok {
				metadata.Topics[0].Partitions[0].LeaderEpoch = -1
			}
		}
		f.checkHeld()
		f.cluster.after = nil
		if got := f.fetchedBy(whole); got < 10_000 {
			f.Errorf("fetched only %d bytes", got)
		}
	})
}

func TestMemoryFollowsTheRowsThatAreLeft(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		for i := range 2000 {
			f.write("t", fmt.Sprint(i, "=", strings.Repeat("x", 1000)), fmt.Sprint(i), "a=1")
			if i%100 == 0 {
				f.end(true)
				f.checkHeld()
			}
		}
	})
}

func TestSinkThatIsTooLargeIsReadFromTheLog(t *testing.T) {
	onLog(t, func(f *fixture) {
		const size = 400_000
		count := func(from string) ask.Query { return ask.Query{SQL: "SELECT count(*) FROM " + from} }
		for _, name := range []string{"a", "b", "c"} {
			f.addTable(name)
			f.commit(name, "k="+strings.Repeat("x", size))
		}
		for i, c := range []struct {
			from  string
			loads int64
		}{
			{"'p:a', 'p:b'", 2},
			{"'p:a'", 0},
			{"'p:c'", 1}, // in place of b
			{"'p:a'", 0},
			{"'p:a', 'p:c', 'p:b'", 2}, // b is tried, and read from the log
			{"'p:a', 'p:c', 'p:b'", 1},
			{"'p:b'", 1},
			{"'p:b'", 0},
		} {
			if got := f.fetchedBy(count(c.from)) / size; got != c.loads {
				f.Errorf("query %d has read %d topics, want %d", i, got, c.loads)
			}
		}
		f.commit("b", "l="+strings.Repeat("x", 2*size))
		if got := f.ask(count("'p:b'")); got.rows != "count\n2\n" || !strings.Contains(fmt.Sprint(got.Notes), "--query-memory") {
			f.Errorf("got %+v", got)
		}
	})
}

func TestLoadThatIsCutShortKeepsItsProgress(t *testing.T) {
	onLog(t, func(f *fixture) {
		const size, records = 500_000, 100
		f.memory = held.NewStore(1 << 30)
		f.addTable("t")
		for i := range records {
			f.write("t", fmt.Sprint(i, "=", strings.Repeat("x", size)))
		}
		f.end(true)
		ctx, cancel := context.WithCancel(f.Context())
		f.cluster.after = func(kmsg.Request, kmsg.Response) {
			if f.cluster.fetched.Load() > size*records*9/10 {
				cancel()
			}
		}
		count := ask.Query{Source: "p:t", Compute: []string{"count()"}}
		if got := query(ctx, count, ask.Env{Cluster: f.cluster, Memory: f.memory}); got.err == nil {
			f.Fatalf("got %+v", got)
		}
		f.cluster.after = nil
		if got := f.fetchedBy(count); got >= size*records {
			f.Errorf("fetched %d bytes again", got)
		}
		f.check(count)
	})
}

func TestRecordsThatCannotBeHeld(t *testing.T) {
	for name, spoil := range map[string]func(*fixture){
		"added partitions": func(f *fixture) { f.must(f.client.GrowTopic(f.Context(), "t", 7)) },
		"a bad record": func(f *fixture) {
			f.must(f.writer.Append("t", 0, 0, []byte("bad"), []byte("{")))
			f.end(true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onLog(t, func(f *fixture) {
				f.addTable("t")
				f.commit("t", "a=1", "b=1", "c=1", "d=1", "a=2")
				f.checkHeld()
				spoil(f)
				f.check(whole)
				f.check(whole)
			})
		})
	}
}

func TestHeldRowsNeedTheRightsToTheirTopics(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "a=1")
		f.checkHeld()
		anna := ask.Env{Cluster: f.node.Session(log.SessionOptions{Principal: "User:anna"}), Memory: f.memory}
		f.allow(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "*")
		for _, topic := range []string{"p.pipeline-status", "t"} {
			if got := query(f.Context(), whole, anna); got.err == nil || !strings.Contains(got.err.Error(), "topic "+topic) {
				f.Errorf("without read on %s: got %+v", topic, got)
			}
			f.allow(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, topic)
		}
		f.must(query(f.Context(), whole, anna).err)
	})
}

// allow gives User:anna a right.
func (f *fixture) allow(op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) {
	req := kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: resource, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:anna", Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}}
	_, err := req.RequestWith(f.Context(), f.cluster)
	f.must(err)
}
