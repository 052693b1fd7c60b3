package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestAPatternReadsAvroWithDifferentSchemas(t *testing.T) {
	t.Parallel()
	addr, url := withRegistry(t, "")
	for _, c := range []struct{ topic, fields, row string }{
		{"usage-a", `{"name":"n","type":"int"}`, `{"n":1}`},
		{"usage-b", `{"name":"note","type":"string"},{"name":"n","type":"long"}`, `{"note":"x","n":20}`},
	} {
		schema := file(t, c.topic+".avsc", `{"type":"record","name":"R","fields":[`+c.fields+`]}`)
		millrace(t, c.row, "produce", c.topic, "--schema", schema, "-b", addr).want(t, 0)
	}
	yaml := file(t, "p.yaml", `pipeline: p
sources: {usage: {topic: {name: "usage-*", end: latest}, format: avro, schema: {n: int64}, record: {tenant: topic}}}
sinks: {out: {from: usage, topic: out}}
`)
	millrace(t, "", "lint", yaml, "--connect", "-b", addr, "--registry", url).want(t, 0)
	millrace(t, "", "run", yaml, "--data", t.TempDir(), "-b", addr, "--registry", url).want(t, 0)
	millrace(t, "", "consume", "out", "-b", addr).want(t, 0, `{"n":1,"tenant":"usage-a"}`, `{"n":20,"tenant":"usage-b"}`)
	query(t, "usage-*", "--topic --brokers "+addr+" --select n,note --order n").wantAnswer(t, "n,note;1,;20,x")

	// A column that only one topic has needs that topic's subject.
	noted := func(format string) string {
		return file(t, "q.yaml", `pipeline: q
sources: {usage: {topic: {name: "usage-*", end: latest}, format: `+format+`, schema: {n: int64, note: "string|null"}}}
sinks: {out: {from: usage, topic: noted}}
`)
	}
	millrace(t, "", "run", noted("avro"), "--data", t.TempDir(), "-b", addr, "--registry", url).want(t, 1, "column note", "usage-a-value")
	millrace(t, "", "run", noted("{avro: {subject: usage-b-value}}"), "--data", t.TempDir(), "-b", addr, "--registry", url).want(t, 0)
	millrace(t, "", "consume", "noted", "-b", addr).want(t, 0, `{"n":1`, `{"n":20,"note":"x"}`)
}

func TestAPatternContinuesInARestoredTopic(t *testing.T) {
	for _, workers := range []int{1, 2} {
		t.Run(fmt.Sprint(workers, " workers"), func(t *testing.T) {
			b := newBackedUp(t, 1, strings.NewReplacer("topic: orders", `topic: "order*"`, "workers: 2", fmt.Sprint("workers: ", workers)).Replace(totalsPerCity))
			worker := b.work("a")
			if workers > 1 {
				b.work("b")
				untilOutput(t, "2 shards", "pipeline", "status", "shop", "--brokers", b.node.addr)
			}
			b.order(3, 1)
			b.untilExact(worker)
			at := b.backUp()
			b.do("topic delete orders")
			b.node.ask(t, `{"city":"other","amount":5}`, "produce orders-eu").want(t, 0)
			b.totals["other"] = 5
			b.untilExact(worker)
			b.bringBack("orders", at)
			b.order(3, 10)
			b.untilExact(worker)
			b.do("plan --rebuild-state all " + b.yaml) // no input is missing
		})
	}
}

// The note said that the sink counted only rows since the deletion, although it had older rows of another topic.
func TestAQueryNamesTheTopicThatAPatternHasLost(t *testing.T) {
	t.Parallel()
	p := newQueriedPipeline(t, `pipeline: p
sources: {usage: {topic: {name: "usage-*", end: latest}, schema: {at: timestamp}, event_time: at}}
operators: {total: {from: usage, aggregate: {compute: {n: count()}}}}
sinks: {total: {from: total, topic: total}}
`)
	use := func(topic, hour string) {
		millrace(t, `{"at":"2026-01-01T`+hour+`:00:00Z"}`, "produce", topic, "-b", p.addr).want(t, 0)
	}
	use("usage-a", "01")
	use("usage-b", "05")
	p.run()
	p.command("topic delete usage-b")
	use("usage-b", "02")
	p.run()
	p.command("pipeline rewind FILE --to earliest --downstream --accept-gap --yes")
	p.run()
	p.want("p:total", "--select n", "n;2", "incomplete: total lacks some rows of usage-b from before 2026-01-01T05:00:01Z, because topic usage-b was deleted and created again")
}

func TestStatusSaysThatAPatternMatchesNoTopic(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	worker := start(t, "run", file(t, "p.yaml", `pipeline: p
sources: {usage: {topic: "usage-*", schema: {n: int64}}}
sinks: {out: {from: usage, topic: out}}
`), "--data", t.TempDir(), "-b", addr)
	untilOutput(t, "source usage: no topic matches its pattern yet", "pipeline", "status", "p", "-b", addr)
	millrace(t, `{"n":1}`, "produce", "usage-a", "-b", addr).want(t, 0)
	worker.waitFor(t, "a status without the note", func() bool {
		status := millrace(t, "", "pipeline", "status", "p", "-b", addr).stdout
		return strings.Contains(status, "rows: 1 in") && !strings.Contains(status, "no topic")
	})
}
