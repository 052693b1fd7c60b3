//go:build unix

package iceberg

import (
	"cmp"
	"fmt"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
)

// numbersYAML appends numbers to the table events of a namespace. It mirrors their count and sum for each of 7 keys in
// the table totals, where the filter deletes rows.
func (l lake) numbersYAML(namespace, source string, options ...string) string {
	return fmt.Sprintf(`pipeline: numbers
sources:
  numbers: {%s, schema: {n: int64, k: int64}}
operators:
  sums: {from: numbers, aggregate: {by: k, compute: {seen: count(), total: sum(n)}}}
  some: {from: sums, filter: seen %% 3 != 0}
sinks:
  events: %s
  totals: %s
`, source, l.sink("numbers", namespace+".events", options...), l.sink("some", namespace+".totals", options...))
}

// events and totals return queries of what the tables hold for the numbers in [from, to), or below to.
func events(from, to int) string {
	return fmt.Sprintf("select n, n %% 7 as k from range(%d, %d) t(n)", from, to)
}

func totals(to int) string {
	return "select k, count(*) as seen, sum(n) as total from (" + events(0, to) + ") group by k having seen % 3 <> 0"
}

// numbersJob returns that pipeline on files, with the numbers below 10 in its input.
func (l lake) numbersJob(namespace string, options ...string) *job {
	j := l.newJob(l.numbersYAML(namespace, "file: INPUT, format: parquet", options...))
	j.add(events(0, 10))
	return j
}

// flow is that pipeline on a topic. Its workers reach the catalog through a proxy.
type flow struct {
	lake
	namespace string
	via       *proxy
	node      *rig.Node
	producer  *kgo.Client
	sent      int
}

func (l lake) newFlow(namespace string) *flow {
	f := &flow{lake: l, namespace: namespace, via: l.startProxy(), node: rig.StartNode(l)}
	rig.Must(l, "topic", "create", "numbers", "--partitions", "1", "--brokers", f.node.Brokers)
	var err error
	if f.producer, err = kgo.NewClient(kgo.SeedBrokers(f.node.Brokers), kgo.DefaultProduceTopic("numbers"), kgo.ManualFlushing()); err != nil {
		l.Fatal(err)
	}
	l.Cleanup(f.producer.Close)
	f.catalog = f.via.url
	return f
}

// start starts a worker. With a long session, it keeps its commits waiting however busy the machine is.
func (f *flow) start(worker, session string) *rig.Process {
	return f.node.Run(f, f.numbersYAML(f.namespace, "topic: numbers", "roll: {every: 100ms}"), "--worker", worker, "--session-timeout", session)
}

func (f *flow) stop(worker *rig.Process) {
	f.Helper()
	if err := worker.Stop(syscall.SIGTERM); err != nil {
		f.Fatal(err)
	}
}

// send produces the next ten numbers, which change every key.
func (f *flow) send() {
	f.Helper()
	first := kgo.AbortingFirstErrPromise(f.producer)
	for range 10 {
		f.producer.Produce(f.Context(), kgo.StringRecord(fmt.Sprintf(`{"n":%d,"k":%d}`, f.sent, f.sent%7)), first.Promise())
		f.sent++
	}
	if err := cmp.Or(f.producer.Flush(f.Context()), first.Err()); err != nil {
		f.Fatal(err)
	}
}

// await waits until both tables have exactly what was sent. Rows with a negative key are another writer's.
func (f *flow) await() {
	f.Helper()
	for table, rows := range map[string]string{".events": events(0, f.sent), ".totals": totals(f.sent)} {
		rig.Until(f, func() error {
			_, err := f.peers.Try(f, "compare", "java", f.namespace+table, "from scan where k >= 0", rows)
			return err
		})
	}
}

func (f *flow) advance() {
	f.Helper()
	f.send()
	f.await()
}

// hold sends numbers, and catches their commits.
func (f *flow) hold() commits {
	f.Helper()
	return f.catch(f.send)
}

// catch keeps the commit to each table that an action causes from the catalog.
func (f *flow) catch(action func()) commits {
	f.Helper()
	a, b := f.via.trap("events"), f.via.trap("totals")
	action()
	return commits{a(), b()}
}
