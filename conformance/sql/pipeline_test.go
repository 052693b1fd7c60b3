//go:build unix

package sql

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

func (r *trial) checkPipeline(queries []query) {
	r.bisect(rig.StartNode(r.t, "--sync", "os", "--registry-listen", "none"), "p", queries)
}

// bisect runs the queries in one pipeline, which saves time. If that fails, it runs each half.
func (r *trial) bisect(node *rig.Node, name string, queries []query) {
	dir := r.t.TempDir()
	file := rig.WriteFile(r.t, "pipeline.yaml", r.pipeline(name, dir, queries))
	var results []map[string][]string
	for run := range r.runs {
		r.writeInputs(dir, run)
		_, said, err := rig.Millrace(r.t, "run", file, "--brokers", node.Brokers, "--data", dir+"/data", "--admin-listen", "none", "--quiet")
		switch {
		case err == nil:
			results = append(results, r.readTopics(node, name, len(queries)))
			continue
		case len(queries) > 1:
			r.bisect(node, name+"a", queries[:len(queries)/2])
			r.bisect(node, name+"b", queries[len(queries)/2:])
		case !r.refused(queries[0], said):
			r.fail(queries[0], run, fmt.Sprint(said, err))
		}
		return
	}
	for run, rows := range results {
		for i, q := range queries {
			r.check(q, run, newAnswer(r.t, q, rows[topic(name, i)], "row_id", "result_id"))
		}
	}
}

func topic(pipeline string, query int) string { return fmt.Sprintf("%s-q%d", pipeline, query) }

func (r *trial) pipeline(name, dir string, queries []query) string {
	var sources, operators, sinks strings.Builder
	for _, in := range r.inputs {
		sources.WriteString(in.source(dir))
		fmt.Fprintf(&sinks, "  all_%s: {from: %[1]s, stdout: {}}\n", in.name) // the queries may not read it
	}
	for i, q := range queries {
		fmt.Fprintf(&operators, "  q%d: {sql: %q}\n", i, q.ours("$1"))
		from := fmt.Sprint("q", i)
		if slices.Contains(r.shapes, timed) { // only a table gets the results that are open at the end of the input
			fmt.Fprintf(&operators, "  all%d: {from: %s, table: {row_id: result_id}}\n", i, from)
			from = fmt.Sprint("all", i)
		}
		fmt.Fprintf(&sinks, "  out%d: {from: %s, topic: %s}\n", i, from, topic(name, i))
	}
	return fmt.Sprintf("pipeline: %s\noptions: {state_partitions: 2}\nsources:\n%soperators:\n%ssinks:\n%s", name, &sources, &operators, &sinks)
}

// readTopics returns the rows in each topic of a pipeline: the values without a key, and the last of each key.
func (r *trial) readTopics(node *rig.Node, pipeline string, queries int) map[string][]string {
	ctx, cancel := context.WithTimeout(r.t.Context(), testwait.Limit)
	defer cancel()
	latest := map[string]map[string]string{}
	for i := range queries {
		latest[topic(pipeline, i)] = map[string]string{}
	}
	topics := slices.Collect(maps.Keys(latest))
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Brokers), kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	must(r.t, err)
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topics...)
	must(r.t, err)
	must(r.t, ends.Error())
	unread := 0 // partitions
	ends.Each(func(end kadm.ListedOffset) { unread += int(min(end.Offset, 1)) })

	rows := map[string][]string{}
	for unread > 0 {
		fetches := client.PollFetches(ctx)
		must(r.t, fetches.Err())
		for record := range fetches.RecordsAll() {
			if record.Offset+1 == ends[record.Topic][record.Partition].Offset {
				unread--
			}
			switch {
			case record.Attrs.IsControl():
			case record.Key == nil:
				rows[record.Topic] = append(rows[record.Topic], string(record.Value))
			case record.Value == nil:
				delete(latest[record.Topic], string(record.Key))
			default:
				latest[record.Topic][string(record.Key)] = string(record.Value)
			}
		}
	}
	for name, values := range latest {
		rows[name] = slices.AppendSeq(rows[name], maps.Values(values))
	}
	return rows
}
