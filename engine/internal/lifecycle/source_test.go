package lifecycle

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// A source is a stream of events or, keyed by k, a table. A table in a file is a reference file,
// which each arrival replaces.
type source struct {
	name       string
	connector  string // "file", "topic", "feed", "journal" or "generate"
	splits     int
	outOfOrder int64
	table      bool
	ends       bool // it is a file that an endless pipeline does not follow
	history    bool // of a table in a topic or journal
	dated      bool // a table in a topic has an event time, and does not state history
	unbound    bool // its event_time names only the column
	byArrival  bool // the model ignores its event times
}

var (
	eventColumns = []column{{"id", number}, {"k", text}, {"g", text}, {"v", number}, {"xs", list}, {"at", instant}}
	tableColumns = []column{{"g", text}, {"v", number}, {"at", instant}, {"k", text}}
)

// firstTime is about the event time of the first rows. It leaves room for rows that are out of order.
const firstTime = 3600 * second

// generatedCount is the number of rows of a generate source.
const generatedCount = 6

// A record is one row of input.
type record struct {
	source  string
	split   int
	time    int64
	values  values
	deletes bool // the row of its key

	truncates bool   // it deletes all rows instead; only in a journal
	line      string // of an example, in place of values
}

func (r record) String() string {
	if r.truncates {
		return fmt.Sprintf("%s is truncated at %s", r.source, timestamp(r.time))
	}
	if r.deletes {
		return fmt.Sprintf("%s/%d deletes %v at %s", r.source, r.split, r.values["k"], timestamp(r.time))
	}
	return fmt.Sprintf("%s/%d %s", r.source, r.split, r.json())
}

func (r record) json() []byte {
	if r.line != "" {
		return []byte(r.line)
	}
	return must(json.Marshal(r.values))
}

func (s source) isReferenceFile() bool { return s.table && s.connector == "file" }

// canTrickle reports whether the model allows for the source's records arriving at any time.
func (s source) canTrickle() bool { return !s.history && !s.isReferenceFile() }

// yaml returns the source's line, and that of an operator if it needs one.
//
// Windows of an endless pipeline close only when later rows arrive. So its history ends with a row
// from the far future in every split (see lastRows), and a filter hides those rows.
func (s source) yaml(p pipeline) (source, operator string) {
	name, keys := s.name, "topic: "+s.name
	if s.connector == "file" {
		keys = fmt.Sprintf("file: {path: '%s-*.json', follow: %t}", s.name, p.follows() && !s.table && !s.ends)
	}
	if s.connector == "feed" {
		keys = fmt.Sprintf("feed: %s-0.json", s.name)
	}
	eventTime := fmt.Sprintf("event_time: {field: at, out_of_order: %s, idle: never}", duration(s.outOfOrder))
	if p.maxAhead && s.connector == "topic" {
		eventTime = strings.TrimSuffix(eventTime, "}") + ", max_ahead: 1ms}"
	}
	if s.unbound {
		eventTime = "event_time: at"
	}
	if s.byArrival {
		eventTime = "event_time: {arrival: true}"
	}
	switch {
	case s.connector == "generate":
		fields := fmt.Sprintf("{name: id, kind: sequence}, {name: k, kind: choice, values: [a]}, {name: at, kind: time, start: '%s', step: 1s}", timestamp(firstTime))
		return fmt.Sprintf("  %s: {generate: {rows: %d, fields: [%s]}, %s}\n", name, generatedCount, fields, eventTime), ""
	case s.connector == "journal":
		return fmt.Sprintf("  %s: {journal: %[1]s-0.json, schema: {g: string|null, v: int64|null, at: timestamp, k: string}, table: {key: k, history: %t}, event_time: {idle: 1s}}\n", name, s.history), ""
	case s.isReferenceFile():
		keys += ", schema: {g: string|null, v: int64|null, at: timestamp, k: string}, table: {key: k}, event_time: {idle: 1s}"
	case s.dated:
		keys += ", schema: {g: string|null, v: int64|null, at: timestamp}, record: {k: key}, table: {key: k}, " + strings.Replace(eventTime, "idle: never", "idle: 1s", 1) // it gets no lastRows
	case s.table:
		keys += fmt.Sprintf(", schema: {g: string|null, v: int64|null, at: timestamp}, record: {k: key}, table: {key: k, history: %t}, event_time: {idle: 1s}", s.history)
	default:
		keys += ", schema: {id: int64, k: string, g: string|null, v: int64|null, xs: [int64], at: timestamp}, " + eventTime
		if p.endless {
			name, operator = s.name+"_all", fmt.Sprintf("  %s: {from: %[1]s_all, filter: %s}\n", s.name, map[bool]string{false: "id > 0", true: "id >= 1"}[p.reworded])
		}
	}
	return fmt.Sprintf("  %s: {format: json, %s}\n", name, keys), operator
}

// lastRows returns the rows that close every window of an endless pipeline.
func (p pipeline) lastRows() (rows arrive) {
	const farFuture = 12 * 3600 * second
	for _, s := range p.sources {
		for split := 0; split < s.splits && !s.table && !s.ends; split++ {
			id := -1 - len(rows) // a file is known by its content, so no two may be equal
			rows = append(rows, record{source: s.name, split: split, time: farFuture, values: values{"id": id, "k": "", "at": timestamp(farFuture)}})
		}
	}
	return rows
}

func (p pipeline) generatedRows() (rows arrive) {
	for _, s := range p.sources {
		for i := int64(0); i < generatedCount && s.connector == "generate"; i++ {
			t := firstTime + i*second
			rows = append(rows, record{source: s.name, time: t, values: values{"id": i, "k": "a", "at": timestamp(t)}})
		}
	}
	return rows
}

// read is the model of a source.
func (s source) read(sc scenario, past history) relation {
	var r relation
	if s.table {
		r = s.tableAt(past, 1<<62)
		r.versioned = !s.isReferenceFile()
		if s.history {
			r.asOf = func(t int64) relation { return s.tableAt(past, t) }
		}
	} else {
		if r = s.events(sc.pipelineAfter(0), past); sc.pipeline.judged {
			sc.judge(r.rows, past)
		}
	}
	r.grows = slices.ContainsFunc(sc.history.pieces()[1:], func(a arrive) bool { return a.of(s.name) != nil })
	r.grows = r.grows || s.connector == "feed" // its intake is empty at the first start
	if s.dated && !r.grows {                   // or else the moment of the first start decides which keys are valid since ever
		r.asOf = func(t int64) relation { return s.tableAt(past, t) }
	}
	r.unbound = s.unbound
	r.flushedEarly = count[follow](sc.history) > 0
	return r
}

func (s source) events(p pipeline, past history) relation {
	out := relation{columns: eventColumns}
	if s.connector == "generate" {
		out.columns = []column{{"id", number}, {"k", text}, {"at", instant}}
	}
	latest, offsets := slices.Repeat([]int64{never}, s.splits), make([]int, s.splits)
	watermark := func(t int64) int64 { return max(t, never+s.outOfOrder) - s.outOfOrder }
	// At the end of a run, a file's watermark may follow those of other files.
	others := slices.Repeat([]int64{never}, s.splits)
	for piece, a := range past.pieces() {
		if piece == 0 {
			a = slices.Concat(a, p.generatedRows())
		}
		for _, r := range a.of(s.name) {
			before := watermark(latest[r.split])
			latest[r.split] = max(latest[r.split], r.time)
			offsets[r.split]++
			out.rows = append(out.rows, row{
				values: r.values, time: r.time, place: place{s.name, r.split, offsets[r.split]}, piece: piece,
				undecided: true, watermark: before, watermarkAtMost: max(before, others[r.split]), latest: latest[r.split],
			})
		}
		for _, r := range a {
			for split := range others {
				if from := p.source(r.source); !p.follows() && !from.table && (r.source != s.name || r.split != split) {
					others[split] = max(others[split], r.time-from.outOfOrder)
				}
			}
		}
	}
	return out
}

// tableAt returns the table after its changes up to time t. A key stays in one split.
// In a dated table, each key's first change is valid since ever.
func (s source) tableAt(past history, t int64) relation {
	out := relation{columns: tableColumns, table: true, key: []string{"k"}, lineage: lineage{keyed: true}}
	seen := map[any]bool{}
	for _, a := range past.pieces() {
		for _, r := range a.of(s.name) {
			sinceEver := s.dated && !seen[r.values["k"]]
			seen[r.values["k"]] = true
			if r.time > t && !sinceEver {
				continue
			}
			out.rows = slices.DeleteFunc(out.rows, func(o row) bool { return r.truncates || o.values["k"] == r.values["k"] })
			if !r.deletes && !r.truncates {
				out.rows = append(out.rows, row{values: r.values})
			}
		}
	}
	if s.isReferenceFile() && len(out.rows) == 0 {
		panic(undetermined("a reference file is empty"))
	}
	return out
}

func (s source) path(w *world, split int) string {
	return filepath.Join(w.dir, fmt.Sprintf("%s-%d.json", s.name, split))
}

// create makes an empty source. A run that ends by itself finds further files as they get rows.
func (s source) create(w *world) {
	switch {
	case s.connector == "topic":
		if slices.ContainsFunc(w.history, func(e event) bool { g, _ := e.(grow); return string(g) == s.name }) {
			s.splits--
		}
		check(w.client.CreateTopics(w.ctx, client.TopicSpec{Name: s.name, Partitions: int32(s.splits)}))
	case w.pipeline.endless:
		s.createFiles(w, s.splits-1)
	default:
		s.createFiles(w, 0)
	}
}

func (s source) createFiles(w *world, lastSplit int) {
	for split := range lastSplit + 1 {
		appendTo(s.path(w, split), nil)
	}
}

// deliver adds the records of the arrival that is being played.
func (s source) deliver(w *world, records []record) {
	switch {
	case s.connector == "topic":
		for _, r := range records {
			var key, value []byte
			if k, ok := r.values["k"].(string); ok {
				key = []byte(k)
			}
			if !r.deletes {
				value = r.json()
			}
			at := origin.UnixMilli() + r.time/1000
			check(w.producer.Append(s.name, int32(r.split), at, key, value))
		}
		check(w.producer.Flush(w.ctx))
	case s.connector == "journal":
		for _, r := range records {
			appendTo(s.path(w, 0), r.change())
		}
	case s.table:
		var lines []byte
		for _, r := range s.tableAt(w.past(), 1<<62).rows {
			lines = append(append(lines, record{values: r.values}.json()...), '\n')
		}
		s.replaceFile(w, lines)
	default:
		for _, r := range records {
			s.createFiles(w, r.split)
			appendTo(s.path(w, r.split), append(r.json(), '\n'))
		}
	}
}

func (s source) replaceFile(w *world, content []byte) {
	draft := filepath.Join(w.dir, "draft")
	check(os.WriteFile(draft, content, 0o644))
	time.Sleep(time.Millisecond) // so that no two versions have one modification time
	check(os.Chtimes(draft, time.Now(), time.Now()))
	check(os.Rename(draft, s.path(w, 0)))
}

func appendTo(path string, content []byte) {
	f := must(os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644))
	must(f.Write(content))
	check(f.Close())
}
