package main

import (
	"cmp"
	"context"
	"embed"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/bench/internal/events"
	"github.com/millrace/millrace/internal/testkit/nexmark"
)

// The parts of the comparison.
const (
	steadyPart  = "steady"
	latencyPart = "latency" // only in the report, for the steady works
	keysPart    = "keys"    // only in the report, for the work dedup
	linkPart    = "link"
	logPart     = "log"
	enginesPart = "engines"
	nexmarkPart = "nexmark"
	workersPart = "workers"
	queriesPart = "queries"
	tpchPart    = "tpch"
	statePart   = "state" // it takes long, and runs only if a flag names it

	processorsPart = "processors" // it needs Linux, and runs only if -parts names it
	stepsPart      = "steps"      // DBSP builds slowly, so this too runs only if -parts names it
)

//go:embed works sides
var files embed.FS

// A work is one task that several sides do.
type work struct {
	part, name string
	sides      []string
	event      generator
	// measure runs the sides in turn, and adds their figures to the report.
	measure func(context.Context, *lab, work, *report) error
	// rows is the number of measured events, if the input is a backlog.
	rows int
	// instances is the number of processes of each side, if the work compares several numbers.
	instances int
	// alone is set if the results cannot be compared: they go to files, or depend on the clock.
	alone bool
	// updates is set if a result of a flow replaces the earlier one with its key.
	updates bool
	// lz4 is set if the input is compressed.
	lz4 bool
	// sql is set if the pipeline is the twin in SQL.
	sql bool
	// epochMax is Millrace's option, or 0 for its default.
	epochMax time.Duration
	// path and label, unless empty, replace the name of the work's files and the title in its pipeline.
	path, label string
	// partitions of each input and copies of the pipeline, or 0 for the usual numbers.
	partitions, pipelines int
	// flow is the input, if that is steady. timed is set if resultDue can date the results.
	flow  flow
	timed bool
	// distant is set if the broker is roundTrip away, and snappy if the topic of results asks for that compression.
	distant, snappy bool
}

// A generator appends event i to b. Events with one key go to one partition of their topic.
type generator func(b []byte, i int) (event []byte, topic string, key int)

func oneTopic(topic string, event func([]byte, int) []byte) generator {
	return func(b []byte, i int) ([]byte, string, int) { return event(b, i), topic, i }
}

var auctionSite = nexmark.Generator{TimeMs: events.TimeMs, Prices: 6e6}.Event

// notRun says why two queries of Nexmark have no ratio.
const notRun = "Only Millrace runs q10 and q12 here: the one writes files and the other follows the clock, so the run cannot compare their rows."

func allWorks(o options) []work {
	works := steadyWorks(o)
	bids, engines := oneTopic("bid", events.Bid), []string{millrace, flink, streams, flink10, duckdb}
	works = append(works,
		work{part: linkPart, name: "farwindow", path: "engines/tumbling", distant: true, partitions: 1, sides: engines[:2], event: bids, measure: measureLink},
		work{part: linkPart, name: "farcopy", path: "engines/copy", distant: true, partitions: 1, sides: engines[:2], event: bids, measure: measureLink},
		work{part: linkPart, name: "snappy", path: "engines/copy", snappy: true, sides: engines[:1], event: bids, measure: measureLink})
	for _, name := range []string{"filter", "tumbling", "keys", "hopping"} {
		works = append(works, work{part: enginesPart, name: name, sides: engines, event: bids, measure: measureEngines})
	}
	works = append(works, work{part: enginesPart, name: "orders", sides: engines, event: oneTopic("order", events.Order), measure: measureEngines})
	works = append(works,
		work{part: enginesPart, name: "filter", lz4: true, sides: engines[:4], event: bids, measure: measureEngines},
		work{part: enginesPart, name: "tables", sides: engines[:1], event: auctionSite, measure: measureEngines},
		work{part: enginesPart, name: "join", sides: engines[:1], event: events.Change, measure: measureEngines},
		work{part: enginesPart, name: "wide", sides: engines[:1], event: events.WideChange, measure: measureEngines})
	works = append(works, work{part: workersPart, name: "tumbling", sides: []string{millrace, streams}, event: bids, measure: measureInstances})
	for q := range 24 {
		w := work{part: nexmarkPart, name: fmt.Sprint("q", q), sides: []string{millrace, flink, flink10}, event: auctionSite, measure: measureEngines}
		if w.alone = w.file(".sql") == ""; w.alone {
			w.sides = w.sides[:1]
		}
		works = append(works, w)
	}
	for _, w := range works {
		if (w.part == enginesPart || w.part == nexmarkPart) && !w.alone {
			w.part = processorsPart
			w.sides = []string{millrace}
			w.measure = measureProcessors
			works = append(works, w)
		}
	}
	works = append(works,
		work{part: statePart, name: "spill", path: "state/window", sides: []string{millrace, inMemory, flink}, measure: measureState((*stateJob).spill)},
		work{part: statePart, name: "crash", path: "state/window", sides: []string{millrace}, measure: measureState((*stateJob).crash)},
		dedupWork(o))
	works = append(works, work{part: servicePart, name: "checkout", sides: []string{millrace, streams}, event: events.Checkout, measure: measureInstances})
	stepped := []string{millrace, dbsp}
	works = append(works,
		work{part: stepsPart, name: "join", sides: stepped, event: events.Change, measure: measureSteps},
		work{part: stepsPart, name: "totals", sides: stepped, event: bids, measure: measureSteps},
		work{part: stepsPart, name: "q15", sides: stepped, event: auctionSite, measure: measureSteps})
	both := []string{millrace, duckdb}
	for _, format := range []string{"JSON", "CSV", "Parquet"} {
		works = append(works, work{part: queriesPart, name: strings.ToLower(format), sides: both, event: bids, measure: measureFormat(format)})
	}
	works = append(works,
		work{part: queriesPart, name: "small", sides: both, event: bids, measure: measureSmallFile},
		work{part: queriesPart, name: "growth", sides: both, event: bids, measure: measureGrowth},
		work{part: queriesPart, name: "views", sides: both, measure: measureViews},
		work{part: queriesPart, name: "hour", sides: both[:1], measure: measureLastHour})
	for q := range 22 {
		works = append(works, work{part: tpchPart, name: fmt.Sprint(tpchPart, q+1), sides: both, measure: measureTPCH})
	}
	for _, n := range []int{1, 100} { // last, when the other works have warmed Apache Kafka up
		works = append(works, work{part: logPart, name: fmt.Sprint("log", n), sides: []string{millrace, kafka}, event: bids, measure: measureLog(n)})
	}
	works = append(works, work{part: importPart, name: "import", sides: []string{millrace, mirror}, event: bids, measure: measureImport})
	return append(works, work{part: logPart, name: "share", sides: []string{millrace, kafka}, event: bids, measure: measureShare})
}

func workNames() (names []string) {
	for _, w := range allWorks(options{}) {
		if !slices.Contains(names, w.name) {
			names = append(names, w.name)
		}
	}
	return names
}

// selected returns the works and sides that the flags ask for.
func selected(o options) (works []work) {
	for _, w := range allWorks(o) {
		w.sides = slices.DeleteFunc(slices.Clone(w.sides), func(side string) bool { return !o.sides.has(side) })
		w.rows = o.rows
		if w.part == enginesPart {
			w.rows = o.backlog
		}
		unasked := len(o.parts) == 0 && (w.part == processorsPart || w.part == stepsPart || w.part == importPart || w.part == servicePart || w.part == statePart && len(o.works) == 0)
		switch {
		case unasked || !o.parts.has(w.part) || !o.works.has(w.name) || len(w.sides) == 0:
			continue
		case o.against != "" && w.part == queriesPart && w.name != "hour" && w.sides[0] == millrace:
			w.sides = slices.Insert(w.sides, 1, otherRevision)
		case w.part == processorsPart:
			w.sides = []string{oneProcessor, twoProcessors}
		case o.against != "" && w.part != stepsPart && w.part != servicePart && w.sides[0] == millrace && w.file(".yaml") != "":
			w.sides = slices.Insert(w.sides, 1, otherRevision)
		}
		switch {
		case !o.sql || w.sides[0] != millrace:
		case w.part == tpchPart:
			w.sides = slices.Insert(w.sides, 1, inSQL, atPrompt)
		case w.part == nexmarkPart && !w.alone:
			w.sides = slices.Insert(w.sides, 1, inSQL)
		}
		works = append(works, w)
	}
	return works
}

// file returns the work's file with this extension, or "".
func (w work) file(ext string) string {
	path := cmp.Or(w.path, "engines/"+w.name)
	switch {
	case w.part == tpchPart:
		path = "tpch/" + w.name
	case w.name == "tables":
		path = "nexmark/q20.tables"
	case isNexmark(w.name):
		path = "nexmark/" + w.name
	}
	text, _ := files.ReadFile("works/" + path + ext)
	return string(text)
}

func isNexmark(work string) bool { return strings.HasPrefix(work, "q") }

// title returns the comment in the pipeline's first line.
func (w work) title() string {
	line, _, _ := strings.Cut(w.file(".yaml"), "\n")
	line = cmp.Or(w.label, line)
	switch {
	case w.flow.rate >= 10_000:
		line += fmt.Sprintf(", %d 000/s", w.flow.rate/1000)
	case w.flow.rate > 0:
		line += fmt.Sprintf(", %d/s", w.flow.rate)
	case w.distant:
		line += fmt.Sprintf(", %d ms away", roundTrip.Milliseconds())
	case w.snappy:
		line += " to a topic with snappy"
	}
	if w.epochMax > 0 {
		line += fmt.Sprint(", ", w.epochMax)
	}
	if w.lz4 {
		line += ", lz4 input"
	}
	return strings.TrimPrefix(line, "# ") + [...]string{"", ", one instance", ", two instances"}[w.instances]
}

// placeholder is a topic in a work's file. A job's topics begin with its id.
var placeholder = regexp.MustCompile(`\$\{(\w+)\}`)

// inputs returns the topics that the work reads.
func (w work) inputs() (topics []string) {
	for _, m := range placeholder.FindAllStringSubmatch(w.file(".yaml"), -1) {
		if m[1] != "results" && m[1] != "errors" {
			topics = append(topics, m[1])
		}
	}
	return topics
}

func (w work) inputPartitions() int { return cmp.Or(w.partitions, partitions) }

// pipeline returns the complete pipeline file of a job. A stateMiB of 0 leaves the default.
func (w work) pipeline(id string, stateMiB int) string {
	text := w.file(".yaml")
	if w.sql {
		text = w.file(".sql.yaml")
	}
	var options []string
	if stateMiB > 0 {
		options = append(options, fmt.Sprintf("state_memory: %dMiB", stateMiB))
	}
	if w.epochMax > 0 {
		options = append(options, fmt.Sprint("epoch_max: ", w.epochMax))
	}
	if w.instances > 1 {
		options = append(options, fmt.Sprint("workers: ", w.instances))
	}
	return fmt.Sprintf("pipeline: %s\noptions: {%s}\n%s", id, strings.Join(options, ", "), placeholder.ReplaceAllString(text, id+"-$1"))
}

// flinkScript returns Flink's SQL. Behind a distant broker it has no more tasks than partitions, since a reader without
// a partition would hold every window open.
func (w work) flinkScript() string {
	if !w.distant {
		return w.file(".sql")
	}
	return fmt.Sprintf("SET 'parallelism.default' = '%d';\n%s", w.inputPartitions(), w.file(".sql"))
}

// byWallClock reports whether the work's figure is wall time, and not processor time.
func (w work) byWallClock() bool { return w.part == processorsPart || w.part == linkPart }

// resultsLag reports whether results can follow the commit of their input.
func (w work) resultsLag() bool {
	text := w.file(".yaml")
	return strings.Contains(text, "window") || w.instances > 1 || w.flow.rate > 0 && strings.Contains(text, "event_time")
}
