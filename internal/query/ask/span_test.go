package ask_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/held"
	"github.com/millrace/millrace/internal/query/lineage"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

const (
	// The history of p:h has rowsPerHour in each of historyHours. The fixture's memory takes about a quarter of it.
	historyHours, rowsPerHour = 400, 20
	hourBytes                 = rowsPerHour * 400
)

// hourAt returns an hour of the history, which ends when virtual time begins.
func hourAt(hour int) string {
	return time.Date(2000, 1, 1, hour-historyHours, 0, 0, 0, time.UTC).Format(time.RFC3339)
}

// addHistory adds the table h, with the key k and at, and gives the memory a directory.
func (f *fixture) addHistory() {
	f.createTopic("h", "delete")
	sink := outputs.Sink{Name: "h", Topic: "h", Table: true}
	sink.Format, sink.Key = "json", []string{"k", "at"}
	sink.Time = "at"
	sink.Columns = []outputs.Column{{Name: "k", Type: "int64"}, {Name: "at", Type: "timestamp"}, {Name: "n", Type: "int64"}, {Name: "pad", Type: "string"}}
	f.outputs.Sinks = append(f.outputs.Sinks, sink)
	f.describe()
	f.memory.IndexDir = filepath.Join(f.TempDir(), "index")
	f.writeHours(0, historyHours)
}

func (f *fixture) writeHours(from, to int) {
	for hour := from; hour < to; hour++ {
		for k := range rowsPerHour {
			f.writeAt(k, hour, hour)
		}
		f.must(f.writer.Flush(f.Context()))
	}
	f.end(true)
}

// writeAt adds a row of h to the open transaction, or its tombstone if n is negative.
func (f *fixture) writeAt(k, hour, n int) {
	key := fmt.Appendf(nil, "[%d,%q]", k, hourAt(hour))
	var value []byte
	if n >= 0 {
		value = fmt.Appendf(nil, `{"k":%d,"at":%q,"n":%d,"pad":%q}`, k, hourAt(hour), n, strings.Repeat("x", 300))
	}
	f.must(f.writer.Append("h", record.Partition(key, partitions), time.Now().UnixMilli(), key, value))
}

// newProcess forgets all but the index's file.
func (f *fixture) newProcess() {
	dir := f.memory.IndexDir
	f.memory = held.NewStore(1 << 20)
	f.memory.IndexDir = dir
}

// fetchInPieces lets the brokers send little at a time, so that the bytes fetched tell what a query has read.
func (f *fixture) fetchInPieces() {
	f.cluster.before = func(req kmsg.Request) {
		if fetch, ok := req.(*kmsg.FetchRequest); ok {
			for i := range fetch.Topics[0].Partitions {
				fetch.Topics[0].Partitions[i].PartitionMaxBytes = 2 * hourBytes
			}
		}
	}
}

func sumOfHours(from, to int) ask.Query {
	return ask.Query{SQL: fmt.Sprintf("SELECT count(*), sum(n) FROM 'p:h' WHERE at >= '%s' AND at < '%s'", hourAt(from), hourAt(to))}
}

// checkFetches compares a query with the log, and fails if it fetches more than the records of some hours.
func (f *fixture) checkFetches(q ask.Query, hours int64) {
	f.Helper()
	f.cluster.fetched.Store(0)
	f.must(f.check(q).err)
	const statusBytes = 2000
	if got := f.cluster.fetched.Load(); got > hours*hourBytes+statusBytes {
		f.Errorf("%+v has fetched the records of %d hours, want at most %d", q, got/hourBytes, hours)
	}
}

// A chart of the last day took a minute once its sink's history had outgrown the query's memory.
func TestSpanCostsWhatItHolds(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addHistory()
		f.fetchInPieces()
		f.checkFetches(sumOfHours(376, 400), historyHours)
		day := fmt.Sprintf("BETWEEN '%s' AND '%s'", hourAt(100), hourAt(123))
		queries := []ask.Query{
			{Source: "p:h", From: "-24h", Window: "6h"},
			{Source: "p:h", From: hourAt(100), To: hourAt(124), Compute: []string{"sum(n)"}},
			{SQL: "SELECT count(*) FROM 'p:h' a JOIN 'p:h' b USING (k, at) WHERE a.at " + day + " AND b.at " + day},
			{SQL: "SELECT max(n) FROM (SELECT at AS t, 2 * n AS n FROM 'p:h') s WHERE t " + day},
			{SQL: "WITH d AS (SELECT * FROM 'p:h' WHERE at " + day + ") SELECT count(*) FROM d WHERE n > (SELECT avg(n) FROM d)"},
		}
		for _, where := range []string{
			"at " + day,
			"at > now() - interval '1 day'",
			"at >= current_date - 1 AND pad LIKE 'x%' AND 100 / (k + 1) > 7",
			"k IN (3, 4) AND pad <> '' AND at " + day,
			"at::date = '1999-12-10'",
			"at::timestamp >= '1999-12-31'::timestamp",
			"date_trunc('day', at) = timestamptz '1999-12-10'",
			"at + interval '1 day' > now()",
			"at >= to_timestamp('1999-12-31 00:00:00.000000', 'YYYY-MM-DD HH24:MI:SS.US')",
			"at IN ('" + hourAt(7) + "', '" + hourAt(9) + "')",
			"at < '" + hourAt(10) + "'",
			"at > '" + hourAt(10) + "' AND at < '" + hourAt(5) + "'",
		} {
			queries = append(queries, ask.Query{SQL: "SELECT count(*), sum(n) FROM 'p:h' WHERE " + where})
		}
		for _, q := range queries {
			f.newProcess()
			f.checkFetches(q, 70)
			f.checkFetches(q, 0)
		}
	})
}

func TestSpansOfOtherSinks(t *testing.T) {
	for name, change := range map[string]func(*outputs.Sink){
		"a stream":                       func(s *outputs.Sink) { s.Table, s.Key = false, nil },
		"windows that are written twice": func(s *outputs.Sink) { s.Table = false },
		"a table whose key has no time":  func(s *outputs.Sink) { s.Key = []string{"k"} },
		"times that can be null":         func(s *outputs.Sink) { s.Columns[1].Type = "timestamp|null" },
	} {
		t.Run(name, func(t *testing.T) {
			onLog(t, func(f *fixture) {
				f.addHistory()
				change(&f.outputs.Sinks[0])
				f.describe()
				f.writeAt(1, 101, 7)
				if f.outputs.Sinks[0].Table { // the row leaves its time
					key := fmt.Appendf(nil, "[2,%q]", hourAt(102))
					f.must(f.writer.Append("h", record.Partition(key, partitions), 0, key, []byte(`{"k":2,"n":1,"pad":""}`)))
				}
				f.end(true)
				for range 2 {
					f.newProcess()
					f.must(f.check(sumOfHours(100, 124)).err)
					f.must(f.check(ask.Query{SQL: "SELECT count(*) FROM 'p:h' WHERE at IS NULL OR at > now() - interval '1 day'"}).err)
				}
			})
		})
	}
}

func TestSpanOfDates(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.createTopic("d", "delete")
		sink := outputs.Sink{Name: "d", Topic: "d"}
		sink.Format, sink.Time = "json", "day"
		sink.Columns = []outputs.Column{{Name: "day", Type: "date"}}
		f.outputs.Sinks, f.outputs.Zone = []outputs.Sink{sink}, "Asia/Tokyo"
		f.describe()
		for i := range 50_000 {
			f.must(f.writer.Append("d", 0, time.Now().UnixMilli(), nil, fmt.Appendf(nil, `{"day":%q}`, time.Now().AddDate(0, 0, -i/100).Format(time.DateOnly))))
		}
		f.end(true)
		for _, q := range []ask.Query{
			{Source: "p:d", From: "1999-12-01", To: "1999-12-03", Compute: []string{"count: count()"}},
			{SQL: "SELECT count(*) FROM 'p:d' WHERE day > current_date - 2"},
		} {
			if got := f.check(q); got.rows != "count\n200\n" || got.Read > 300 {
				f.Errorf("got %v", got)
			}
		}
	})
}

// Whether a window is open, and whether retention has cut into the range, show only in rows outside the span.
func TestSpanHasTheNotesOfTheWholeSink(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addHistory()
		sink := &f.outputs.Sinks[0]
		sink.Windows = "open"
		sink.Lineage = lineage.Columns{"at": {Origin: "at", Grouped: true, Windows: lineage.Windows{Step: "1h"}}}
		f.describe()
		f.must(f.client.DeleteRecords(f.Context(), client.TopicPartition{Topic: "h"}, 500))
		for q, want := range map[*ask.Query]string{
			{SQL: "SELECT date_trunc('day', at), count(*) FROM 'p:h' WHERE at BETWEEN '1999-12-20' AND '1999-12-20 05:00' GROUP BY 1"}: "[incomplete: topic h has deleted its oldest records, so rows can be missing]",
			{Source: "p:h", From: hourAt(100), To: hourAt(124), Compute: []string{"count()"}}:                                          "[]",
			{SQL: "SELECT count(*) FROM 'p:h' WHERE at > '2001-01-01'"}:                                                                "[incomplete: topic h has deleted its oldest records, so rows can be missing]",
		} {
			f.newProcess()
			if got := f.check(*q); fmt.Sprint(got.Notes) != want {
				f.Errorf("%+v: got %v", q, got)
			}
		}
	})
}

func TestSpanOfAParameter(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addHistory()
		session := &ask.Session{SearchPath: []string{"p"}, Parameters: []*syntax.Parameter{{Text: hourAt(399)}}}
		got := query(f.Context(), ask.Query{SQL: "SELECT count(*) FROM h WHERE at >= $1"}, ask.Env{Cluster: f.cluster, Memory: f.memory, Session: session})
		if got.rows != "count\n20\n" || got.Read != rowsPerHour {
			f.Errorf("got %v", got)
		}
	})
}

func TestSpansEqualTheLogInRandomHistories(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	onLog(t, func(f *fixture) {
		f.addHistory()
		for range testseed.Size(15, 150) {
			from := 50 * random.IntN(8)
			for range random.IntN(300) { // late, future and deleted rows, in blocks of their own too
				f.writeAt(random.IntN(rowsPerHour+2), from+random.IntN(60), random.IntN(2)*50-random.IntN(30)-1)
			}
			f.end(random.IntN(4) > 0)
			if random.IntN(4) == 0 {
				f.newProcess()
			}
			from = 50*random.IntN(9) + random.IntN(3)
			f.must(f.check(sumOfHours(from, from+20)).err)
		}
	})
}

func TestPastSpanSkipsTheTombstonesOfLaterRows(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addHistory()
		for hour := historyHours; hour < 2*historyHours; hour++ {
			f.writeAt(hour%rowsPerHour, hour-1, -1)
			f.writeHours(hour, hour+1)
		}
		f.writeAt(3, 101, -1)
		f.end(true)
		f.fetchInPieces()
		f.must(f.ask(sumOfHours(0, 1)).err)
		f.checkFetches(sumOfHours(100, 124), 70)
	})
}

func TestSpanMissesNoTombstoneThatAnotherSpanHasNotSeen(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addHistory()
		f.must(f.client.DeleteTopics(f.Context(), "h"))
		f.connect()
		f.createTopic("h", "compact")
		f.writeHours(0, historyHours)
		f.check(sumOfHours(100, 110))
		f.writeAt(3, 101, -1)
		for hour := range 5 {
			f.writeHours(historyHours+hour, historyHours+hour+1)
			time.Sleep(compaction)
		}
		f.check(sumOfHours(390, 410))
		f.check(sumOfHours(100, 110))
	})
}

func TestSlidingSpanNeitherGrowsNorLoadsAgain(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addHistory()
		dayBefore := func(hour int) ask.Query {
			return ask.Query{SQL: fmt.Sprintf("SELECT count(*) FROM 'p:h' WHERE at >= '%s'", hourAt(hour-24))}
		}
		f.must(f.ask(dayBefore(historyHours)).err)
		first := f.memory.Bytes()
		for hour := historyHours; hour < historyHours+96; hour += 12 {
			time.Sleep(11 * time.Minute)
			f.writeHours(hour, hour+12)
			f.checkFetches(dayBefore(hour+12), 12)
			if got := f.memory.Bytes(); got > 2*first {
				f.Fatalf("hour %d: holds %d bytes in place of %d", hour, got, first)
			}
		}
	})
}

func TestSpanWhoseEndMovesIsNotLoadedAgain(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addHistory()
		day := ask.Query{SQL: "SELECT count(*) FROM 'p:h' WHERE at BETWEEN now() - interval '24 hours' AND now()"}
		f.must(f.ask(day).err)
		time.Sleep(5 * time.Minute)
		f.checkFetches(day, 0)
	})
}

func TestSpanThatDoesNotFitEvictsNoOther(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addHistory()
		f.fetchInPieces()
		for _, large := range []ask.Query{sumOfHours(0, 350), {SQL: "SELECT count(*) FROM 'p:h'"}} {
			f.newProcess()
			f.check(sumOfHours(376, 400))
			if got := f.ask(large); !strings.Contains(fmt.Sprint(got.Notes), "--query-memory") {
				f.Errorf("got %v", got)
			}
			f.checkFetches(sumOfHours(376, 400), 0)
			f.checkFetches(sumOfHours(100, 124), 70)
		}
	})
}

func TestSinkThatOutgrowsTheMemoryKeepsItsSpan(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addHistory()
		f.memory = held.NewStore(6 << 20)
		f.check(sumOfHours(376, 400))
		f.checkFetches(sumOfHours(0, 400), 0)
		for _, hour := range []int{400, 600, 800} {
			time.Sleep(11 * time.Minute)
			f.writeHours(hour, hour+200)
			f.checkFetches(sumOfHours(hour+176, hour+200), 200)
		}
	})
}

func TestIndexSurvivesAQueryThatIsCutShort(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addHistory()
		f.fetchInPieces()
		ctx, cancel := context.WithCancel(f.Context())
		f.cluster.after = func(kmsg.Request, kmsg.Response) {
			if f.cluster.fetched.Load() > 300*hourBytes {
				cancel()
			}
			time.Sleep(time.Millisecond) // so that decoding keeps up
		}
		if got := query(ctx, sumOfHours(376, 400), ask.Env{Cluster: f.cluster, Memory: f.memory}); got.err == nil {
			f.Fatalf("got %v", got)
		}
		f.cluster.after = nil
		f.newProcess()
		f.checkFetches(sumOfHours(376, 400), 150)
	})
}

func TestIndexIsOnlyACache(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addHistory()
		q := sumOfHours(100, 124)
		f.check(q)
		files, _ := filepath.Glob(filepath.Join(f.memory.IndexDir, "*"))
		if len(files) != 1 {
			f.Fatalf("got the files %v", files)
		}
		whole, err := os.ReadFile(files[0])
		f.must(err)
		for _, data := range [][]byte{nil, whole[:len(whole)/2], append(whole[:100:100], make([]byte, len(whole)-100)...)} {
			f.must(os.WriteFile(files[0], data, 0o600))
			f.newProcess()
			f.check(q)
		}
		f.newProcess()
		f.memory.IndexDir = filepath.Join(files[0], "cannot-be-written")
		f.fetchInPieces()
		f.check(q)
		f.checkFetches(sumOfHours(200, 224), 70)
	})
}

// Leader epochs repeat in an older copy of the log. The index then hid the rows that were written at offsets which it knew.
func TestIndexOfAReplacedLogIsIgnored(t *testing.T) {
	for name, hours := range map[string]int{"shorter": 20, "longer": 100} {
		t.Run(name, func(t *testing.T) {
			onLog(t, func(f *fixture) {
				f.addHistory()
				f.stop()
				older := f.TempDir()
				f.must(os.CopyFS(older, os.DirFS(f.dir)))
				f.start()
				f.writeHours(500, 560)
				f.check(sumOfHours(500, 524))
				f.stop()

				time.Sleep(time.Minute)
				f.dir = older
				f.start()
				f.writeHours(700, 700+hours)
				f.newProcess()
				f.check(sumOfHours(700, 724))
			})
		})
	}
}

func TestIndexEndsWhereANewLeaderHasCutTheLog(t *testing.T) {
	for name, c := range map[string]struct {
		change      func(*kmsg.OffsetForLeaderEpochResponseTopicPartition)
		least, most int64 // hours fetched
	}{
		"the same log":      {func(*kmsg.OffsetForLeaderEpochResponseTopicPartition) {}, 0, 70},
		"a shorter log":     {func(p *kmsg.OffsetForLeaderEpochResponseTopicPartition) { p.EndOffset -= p.EndOffset / 4 }, 120, 170},
		"without the epoch": {func(p *kmsg.OffsetForLeaderEpochResponseTopicPartition) { p.LeaderEpoch-- }, 380, 400},
	} {
		t.Run(name, func(t *testing.T) {
			onLog(t, func(f *fixture) {
				f.addHistory()
				f.must(f.ask(sumOfHours(0, 1)).err)
				f.stop()
				f.start()
				f.fetchInPieces()
				f.cluster.after = func(_ kmsg.Request, resp kmsg.Response) {
					if ends, ok := resp.(*kmsg.OffsetForLeaderEpochResponse); ok {
						c.change(&ends.Topics[0].Partitions[0])
					}
				}
				f.newProcess()
				if got := f.fetchedBy(sumOfHours(100, 124)) / hourBytes; got < c.least || got > c.most {
					f.Errorf("fetched the records of %d hours", got)
				}
			})
		})
	}
}
