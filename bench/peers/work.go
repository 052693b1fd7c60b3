package main

import (
	"context"
	"embed"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/bench/internal/events"
	"github.com/millrace/millrace/internal/nexmark"
)

// The parts of the comparison.
const (
	logPart     = "log"
	enginesPart = "engines"
	nexmarkPart = "nexmark"
	workersPart = "workers"
	queriesPart = "queries"
	statePart   = "state" // it takes long, and runs only if a flag names it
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
	// instances is the number of processes of each side, if the work compares several numbers.
	instances int
	// alone is set if the results cannot be compared: they go to files, or depend on the clock.
	alone bool
}

// A generator appends event i to b. Events with one key go to one partition of their topic.
type generator func(b []byte, i int) (event []byte, topic string, key int)

func oneTopic(topic string, event func([]byte, int) []byte) generator {
	return func(b []byte, i int) ([]byte, string, int) { return event(b, i), topic, i }
}

var auctionSite = nexmark.Generator{TimeMs: events.TimeMs, Prices: 6e6}.Event

// notRun says why two queries of Nexmark have no ratio.
const notRun = "Only Millrace runs q10 and q12 here: the one writes files and the other follows the clock, so the run cannot compare their rows."

func allWorks() (works []work) {
	bids, engines := oneTopic("bid", events.Bid), []string{millrace, flink, streams, duckdb}
	for _, name := range []string{"filter", "tumbling", "keys", "hopping"} {
		works = append(works, work{part: enginesPart, name: name, sides: engines, event: bids, measure: measureEngines})
	}
	works = append(works, work{part: enginesPart, name: "orders", sides: engines, event: oneTopic("order", events.Order), measure: measureEngines})
	works = append(works, work{part: workersPart, name: "tumbling", sides: []string{millrace, streams}, event: bids, measure: measureInstances})
	for q := range 24 {
		w := work{part: nexmarkPart, name: fmt.Sprint("q", q), sides: []string{millrace, flink}, event: auctionSite, measure: measureEngines}
		if w.alone = w.file(".sql") == ""; w.alone {
			w.sides = w.sides[:1]
		}
		works = append(works, w)
	}
	works = append(works,
		work{part: statePart, name: "spill", sides: []string{millrace, inMemory, flink}, measure: measureState((*stateJob).spill)},
		work{part: statePart, name: "crash", sides: []string{millrace}, measure: measureState((*stateJob).crash)})
	both := []string{millrace, duckdb}
	for _, format := range []string{"JSON", "CSV", "Parquet"} {
		works = append(works, work{part: queriesPart, name: strings.ToLower(format), sides: both, event: bids, measure: measureFormat(format)})
	}
	works = append(works,
		work{part: queriesPart, name: "small", sides: both, event: bids, measure: measureSmallFile},
		work{part: queriesPart, name: "growth", sides: both, event: bids, measure: measureGrowth},
		work{part: queriesPart, name: "hour", sides: both[:1], measure: measureLastHour})
	for _, n := range []int{1, 100} { // last, when the other works have warmed Apache Kafka up
		works = append(works, work{part: logPart, name: fmt.Sprint("log", n), sides: []string{millrace, kafka}, event: bids, measure: measureLog(n)})
	}
	return works
}

func workNames() (names []string) {
	for _, w := range allWorks() {
		if !slices.Contains(names, w.name) {
			names = append(names, w.name)
		}
	}
	return names
}

// selected returns the works and sides that the flags ask for.
func selected(o options) (works []work) {
	for _, w := range allWorks() {
		w.sides = slices.DeleteFunc(slices.Clone(w.sides), func(side string) bool { return !o.sides.has(side) })
		asked := w.part != statePart || len(o.parts)+len(o.works) > 0
		if asked && o.parts.has(w.part) && o.works.has(w.name) && len(w.sides) > 0 {
			works = append(works, w)
		}
	}
	return works
}

// file returns the work's file with this extension, or "".
func (w work) file(ext string) string {
	part, name := w.part, w.name
	switch part {
	case statePart:
		name = "window"
	case workersPart:
		part = enginesPart
	}
	text, _ := files.ReadFile("works/" + part + "/" + name + ext)
	return string(text)
}

// title returns the comment in the pipeline's first line.
func (w work) title() string {
	line, _, _ := strings.Cut(w.file(".yaml"), "\n")
	return strings.TrimPrefix(line, "# ") + [...]string{"", ", one instance", ", two instances"}[w.instances]
}

// placeholder is a topic in a work's file. A job's topics begin with its id.
var placeholder = regexp.MustCompile(`\$\{(\w+)\}`)

// inputs returns the topics that the work reads.
func (w work) inputs() (topics []string) {
	for _, m := range placeholder.FindAllStringSubmatch(w.file(".yaml"), -1) {
		if m[1] != "results" {
			topics = append(topics, m[1])
		}
	}
	return topics
}

// pipeline returns the complete pipeline file of a job.
func (w work) pipeline(id string, stateMiB int) string {
	options := fmt.Sprintf("state_memory: %dMiB", stateMiB)
	if w.instances > 1 {
		options += fmt.Sprint(", workers: ", w.instances)
	}
	return fmt.Sprintf("pipeline: %s\noptions: {%s}\n%s", id, options, placeholder.ReplaceAllString(w.file(".yaml"), id+"-$1"))
}
