package main

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The limits of ratios. A case of a gap has its own.
const (
	functionLimit   = 2
	functionSlackNs = 150
	historyLimit    = 1.5
)

const (
	eventTime  = ", event_time: {field: ts, out_of_order: 0s}"
	memberRows = 500 // of the table members, which has the first events
)

// A pipeline reads the source events, and writes its operator out to the topic with its own name.
type pipeline struct {
	source, members string // the settings of the sources
	steps, sinks    string // an entry on each line
	target          string // replaces the topic
	last            string // replaces out
}

func (p pipeline) text(name string) string {
	indent := func(lines string) string { return "\n  " + strings.ReplaceAll(lines, "\n", "\n  ") }
	sources := "events: {" + p.source + "}"
	if p.members != "" {
		sources += "\nmembers: {" + p.members + "}"
	}
	text := "pipeline: JOB\nsources:" + indent(sources)
	if p.steps != "" {
		text += "\noperators:" + indent(p.steps)
	}
	text += "\nsinks:" + indent("results: {from: "+p.output()+", "+cmp.Or(p.target, "topic: JOB")+"}\n"+p.sinks)
	return strings.ReplaceAll(text, "JOB", name)
}

// output returns the node that the sink results reads.
func (p pipeline) output() string {
	if p.steps == "" {
		return "events"
	}
	return cmp.Or(p.last, "out")
}

func fileSource(file, format string, columns []column) string {
	return fmt.Sprintf("file: '%s', format: %s, schema: %s", file, format, schemaOf(columns))
}

// withTopics returns the pipeline with its sources. A topic is a name, or a mapping with more settings.
func (p pipeline) withTopics(events, members string) pipeline {
	p.source = "topic: " + events + ", schema: " + schemaOf(flat) + eventTime
	if strings.Contains(p.steps, "members") {
		p.members = "topic: {name: " + members + ", end: latest}, schema: {id: int64, word: string}, table: {key: id}"
	}
	return p
}

func (l *lab) fromTopic(ctx context.Context, p pipeline, events string) pipeline {
	return p.withTopics(events, l.topic(ctx, memberRows))
}

func sqlStep(name, sql string) string { return name + ": {sql: " + strconv.Quote(sql) + "}" }

// trialsOf returns the trials of all cases, and for each case of a gap one more against the other build.
func trialsOf(cases []sweepCase) []trial {
	var all, gaps []trial
	for _, c := range append(cases, goCases...) {
		trials := map[string]func(sweepCase) []trial{
			expression: functionTrials, sqlScalar: functionTrials, aggregate: aggregateTrials,
			query: queryTrials, operator: operatorTrials, format: formatTrials, goAPI: goTrials,
		}[c.kind](c)
		for i := range trials {
			trials[i].divide *= cmp.Or(c.divide, 1)
			trials[i].within = c.within
		}
		if c.gap != "" {
			t := trials[0]
			if c.kind == expression || c.kind == sqlScalar {
				t = functionTrial(c, "parquet")
			}
			t.name = "gap/" + c.gap + " " + t.name
			t.versus, t.peer = otherBuild, t.ours
			t.limit, t.slackNs = c.target, 0
			t.growth = false
			gaps = append(gaps, t)
		}
		all = append(all, trials...)
	}
	return append(all, gaps...)
}

func functionTrials(c sweepCase) []trial {
	trials := []trial{functionTrial(c, "json")}
	// CSV has no lists, and each system has its own notation for them. An example's floor would only repeat the decoder's time.
	if c.equals == "" && !slices.ContainsFunc(columnsIn(c.title), column.nested) {
		trials = append(trials, functionTrial(c, "csv"))
	}
	return trials
}

// functionTrial computes an expression on a file with only the columns that it reads. The sample gives each result, and
// the timed run counts them.
func functionTrial(c sweepCase, format string) trial {
	read := columnsIn(c.title)
	if c.equals != "" {
		read = []column{constantColumn(c.input)}
	}
	from := func(file, expression string) pipeline {
		each := "each: {from: events, map: {v: " + strconv.Quote(expression) + "}}"
		if c.kind == sqlScalar {
			each = sqlStep("each", "SELECT "+expression+" AS v FROM events")
		}
		return pipeline{source: fileSource(file, format, read), steps: each + "\nout: {from: each, aggregate: {compute: {v: count(v)}}}"}
	}
	computing := func(expression string) side {
		return func(ctx context.Context, l *lab, with program, rows int) outcome {
			node := "out"
			if rows == sampleRows {
				node = "each"
			}
			file := l.write(l.newJob(), from(l.file(ctx, format, read, rows), expression))
			return l.run(ctx, with.command("query", file, "--node", node))
		}
	}
	t := trial{name: c.kind + "/" + format + "/" + c.title, ours: computing(c.title), pipeline: from("events", c.title), divide: 2}
	if c.equals != "" { // the floor reads the input, and gives the example's result
		t.versus, t.peer = floor, computing(givenColumn+" == "+c.input+" ? "+c.equals+" : nil")
		return t
	}
	t.limit, t.slackNs = functionLimit, functionSlackNs
	t.versus = duckDB
	t.peer = func(ctx context.Context, l *lab, with program, rows int) outcome {
		v := cmp.Or(c.duckdb, c.title)
		if rows > sampleRows {
			v = "count(" + v + ")"
		}
		return inDuckDB("SELECT "+v+" AS v FROM events", format, read)(ctx, l, with, rows)
	}
	return t
}

func inDuckDB(sql, format string, columns []column) side {
	return func(ctx context.Context, l *lab, _ program, rows int) outcome {
		return l.duck(ctx, duckView("events", l.file(ctx, format, columns, rows), columns)+duckRows(sql))
	}
}

// aggregateTrials compute a call for each shop: from Parquet, and from a topic behind a history.
func aggregateTrials(c sweepCase) []trial {
	const sql = "SELECT shop AS k, %s AS v FROM events GROUP BY shop"
	steps := sqlStep("out", fmt.Sprintf(sql, c.title))
	read := columnsIn(c.title + " ts shop")
	from := func(file string) pipeline {
		return pipeline{source: fileSource(file, "parquet", read) + eventTime, steps: steps}
	}
	backlog := trial{name: "aggregate/" + c.title, versus: duckDB, pipeline: from("events"), divide: 1, growth: true}
	backlog.peer = inDuckDB(fmt.Sprintf(sql, cmp.Or(c.duckdb, c.title)), "parquet", flat)
	backlog.ours = func(ctx context.Context, l *lab, with program, rows int) outcome {
		return l.run(ctx, with.command("query", l.write(l.newJob(), from(l.file(ctx, "parquet", flat, rows))), "--node", "out"))
	}
	history := historyTrial(c, steps)
	history.peer = backlog.peer
	return c.choose(backlog, history)
}

func historyTrial(c sweepCase, steps string) trial {
	p := pipeline{steps: steps, sinks: c.sinks}.withTopics("events", "members")
	return trial{name: "history/" + c.title, versus: shortHistory, pipeline: p, divide: 1, limit: historyLimit}
}

func (c sweepCase) choose(backlog, history trial) []trial {
	switch c.runs {
	case "backlog":
		return []trial{backlog}
	case "history":
		return []trial{history}
	}
	return []trial{backlog, history}
}

var eventsTable = regexp.MustCompile(`\bevents\b`)

// queryTrials run a SELECT at the prompt, on a Parquet file with all columns or on text with those that it reads.
func queryTrials(c sweepCase) []trial {
	format, read := "parquet", columns
	if c.input != "" {
		format, read = c.input, columnsIn(c.sql)
	}
	ours := func(ctx context.Context, l *lab, with program, rows int) outcome {
		return l.run(ctx, with.command("query", eventsTable.ReplaceAllString(c.sql, "'"+l.file(ctx, format, read, rows)+"'")))
	}
	peer := inDuckDB(cmp.Or(c.duckdb, c.sql), format, read)
	return []trial{{name: "query/" + c.title, versus: duckDB, ours: ours, peer: peer, prompt: c.sql, divide: 1, growth: true}}
}

// total sums up a pipeline's results, which are too many to compare one by one.
const total = "SELECT count(*) AS rows, sum(v)::float8 AS v FROM "

// totalOf returns an outcome whose result sums up what a pipeline has written.
func (l *lab) totalOf(ctx context.Context, job string) outcome {
	return outcome{result: func() []byte { return l.run(ctx, l.connected(l.ours, "query", total+"'"+job+":results'")).result() }}
}

// totalAsTable runs a pipeline again into a table, and sums that up. A stream would lack the results that are still open.
func (l *lab) totalAsTable(ctx context.Context, with program, p pipeline) []byte {
	job := l.newJob()
	p.last, p.steps = "kept", strings.TrimSpace(p.steps+"\nkept: {from: "+p.output()+", table: {row_id: kept_id}}")
	l.run(ctx, l.worker(with, job, p, "none"))
	return l.totalOf(ctx, job).result()
}

// operatorTrials run from topic to topic, with durable state. DuckDB runs from file to file.
func operatorTrials(c sweepCase) []trial {
	running := func(steps string) side {
		return func(ctx context.Context, l *lab, with program, rows int) outcome {
			job := l.newJob()
			p := l.fromTopic(ctx, pipeline{steps: steps, sinks: c.sinks}, "{name: "+l.topic(ctx, rows)+", end: latest}")
			return outcome{l.run(ctx, l.worker(with, job, p, "none")).processor, func() []byte { return l.totalAsTable(ctx, with, p) }}
		}
	}
	history := historyTrial(c, c.steps)
	backlog := trial{name: "operator/" + c.title, versus: floor, ours: running(c.steps), peer: running(c.floor), pipeline: history.pipeline, divide: 2, growth: true}
	if c.floor == "" {
		backlog.versus = duckDB
		backlog.peer = func(ctx context.Context, l *lab, _ program, rows int) outcome {
			out := l.newJob() + ".json"
			views := duckView("events", l.file(ctx, "json", flat, rows), flat) + duckView("members", l.file(ctx, "json", flat, memberRows), columnsIn("id word"))
			return outcome{l.duck(ctx, views+"COPY ("+c.duckdb+") TO '"+out+"'").processor, func() []byte {
				return l.duck(ctx, duckRows(total+"read_json('"+out+"', columns = {v: 'DOUBLE'})")).result()
			}}
		}
	}
	return c.choose(backlog, history)
}
