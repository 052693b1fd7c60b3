package eventtime

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/operators/columnar"
)

var update = flag.Bool("update", false, "rewrite the outcomes in testdata")

// TestScripts plays each script in testdata. A line has an event, and after "->" its outcome: the rows that are late or
// fail, and each watermark that has moved, with its reason. Event times are in seconds. The machine's clock starts at 100000.
//
//	source NAME splits=N [SETTING...]   adds a source; after other events, it begins a new pipeline
//	rows SPLIT TIME... [OPTION...]      a read, which reaches the end unless it has the option "more"
//	wait DURATION                       time passes; splits at their ends poll, and the log answers questions
//	result TIME                         an operator has a result that waits for this watermark
//	upstream TIME|none                  what the log has of the upstream pipeline's committed watermark
//	shard SOURCE [active=T] highest=T   the summary of another shard's splits
//	end SPLIT, release SPLIT            a bounded split ends; no operator waits for it any longer
//	memory PERCENT [spilled]            the size of the state, and a barrier
//	turn SPLIT                          whether the split may deliver a batch
//	truncate SPLIT TIME                 the source empties its table
//	restart                             a new process continues from what was committed
//	status SOURCE TIME                  why the source has not reached a watermark that was needed 10 s ago
//
// A line that begins with "#" is a comment.
func TestScripts(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found %d scripts: %v", len(paths), err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) { playScript(t, path) })
	}
}

func playScript(t *testing.T, path string) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lines, w := strings.Split(string(text), "\n"), newWorld(t)
	for i, line := range lines {
		event, want, _ := strings.Cut(line, "->")
		words := strings.Fields(event)
		if len(words) == 0 || words[0][0] == '#' {
			continue
		}
		if words[0] == "source" && w.sources != nil {
			w = newWorld(t)
		}
		got := w.play(words[0], words[1:])
		if got == strings.TrimSpace(want) {
			continue
		}
		if !*update {
			t.Errorf("%s:%d: %s\n got: %s\nwant: %s", path, i+1, strings.Join(words, " "), got, strings.TrimSpace(want))
		}
		lines[i] = strings.TrimSuffix(fmt.Sprintf("%-43s -> %s", strings.Join(words, " "), got), " -> ")
		lines[i] = strings.TrimSpace(lines[i])
	}
	if *update {
		if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// world is one shard, whose sources all feed one operator. It does what package dataflow does around the state machine.
type world struct {
	t        *testing.T
	now      time.Time
	settings []Settings
	splits   []*testSplit
	sources  *Sources // nil until the first event
	maxSkew  time.Duration
	memory   Memory
	results  []int64

	writers   *Writers
	committed *int64 // by the upstream pipeline
	elsewhere map[string]Summary
}

type testSplit struct {
	*Split
	name     string
	settings Settings
	position byte // the number of its records
	atEnd    bool
	ended    bool
	shown    int64
}

func newWorld(t *testing.T) *world {
	return &world{t: t, now: time.Unix(100_000, 0), memory: Memory{Budget: 100}, elsewhere: map[string]Summary{}}
}

// options splits words into event times, and options with or without a value.
func (w *world) options(words []string) (times []int64, options map[string]string) {
	options = map[string]string{}
	for _, word := range words {
		if word[0] >= '0' && word[0] <= '9' {
			times = append(times, w.time(word))
		} else {
			name, value, _ := strings.Cut(word, "=")
			options[name] = value
		}
	}
	return times, options
}

func (w *world) time(seconds string) int64 { return w.duration(seconds + "s").Microseconds() }

func (w *world) duration(text string) time.Duration {
	if text == "" || text == "s" {
		return 0
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		w.t.Fatal(err)
	}
	return d
}

func (w *world) split(name string) *testSplit {
	i := slices.IndexFunc(w.splits, func(s *testSplit) bool { return s.name == name })
	if i < 0 {
		w.t.Fatalf("there is no split %s", name)
	}
	return w.splits[i]
}

func (w *world) play(event string, args []string) string {
	if event == "source" {
		w.addSource(args[0], args[1:])
		return ""
	}
	if w.sources == nil {
		w.start()
	}
	var outcome []string
	switch event {
	case "rows":
		outcome = w.read(w.split(args[0]), args[1:])
	case "wait":
		w.wait(w.duration(args[0]))
	case "result":
		w.results = append(w.results, w.time(args[0]))
	case "upstream":
		w.committed = nil
		if args[0] != "none" {
			w.committed = new(w.time(args[0]))
		}
	case "shard":
		w.hear(args[0], args[1:])
	case "end", "release":
		s := w.split(args[0])
		s.ended = true
		s.End(columnar.MinTime)
		w.publish(s, map[string]State{"end": Ended, "release": Released}[event])
	case "memory":
		w.setMemory(args)
	case "turn":
		outcome = []string{w.turn(w.split(args[0]))}
	case "truncate":
		s := w.split(args[0])
		s.EndTruncation(s.BeginTruncation(w.time(args[1])))
	case "restart":
		w.start()
	case "status":
		outcome = []string{w.status(args[0], w.time(args[1]))}
	default:
		w.t.Fatalf("unknown event %q", event)
	}
	return strings.Join(append(outcome, w.moves()...), ", ")
}

func (w *world) addSource(name string, args []string) {
	_, o := w.options(args)
	has := func(option string) bool {
		_, is := o[option]
		return is
	}
	settings := Settings{
		Name: name, OutOfOrder: w.duration(o["out_of_order"]), Idle: w.duration(o["idle"]), MaxAhead: w.duration(o["max_ahead"]),
		Waits: o["on_silence"] == "wait" || o["on_silence"] == "default", StatesWait: o["on_silence"] == "wait",
		DatedAhead: has("dated_ahead"), Bounded: has("bounded"), Column: sinkwatermark.ColumnOf("at"),
		Changes: has("table"), Joined: has("table"), History: has("history"), Awaited: has("table") && (has("idle") || has("on_silence")),
	}
	w.settings = append(w.settings, settings)
	w.maxSkew = max(w.maxSkew, w.duration(o["max_skew"]))
	n, _ := strconv.Atoi(o["splits"])
	for i := range n {
		w.splits = append(w.splits, &testSplit{name: fmt.Sprint(name, "/", i), settings: settings, shown: columnar.MinTime})
	}
}

// start begins an execution, from what the last one has committed.
func (w *world) start() {
	var clocks map[string]Clock
	if w.sources != nil {
		clocks = w.sources.Clocks(w.now)
	}
	w.sources, w.writers = NewSources(100, w.maxSkew, 2), new(Writers)
	w.sources.AddGroup(w.settings, clocks)
	for _, s := range w.splits {
		from := Start{Watermark: columnar.MinTime, FollowsUpstream: true, Writers: w.writers}
		if s.Split != nil {
			from.Watermark, from.Hold = s.Committed()
		}
		s.Split = NewSplit(s.settings, from, w.now)
		watermark, _ := s.Output()
		w.sources.Track(s.Split, Behind, watermark, w.now)
	}
}

// read delivers rows. Its options are the records' timestamp, and a watermark header with the writer's properties.
func (w *world) read(s *testSplit, args []string) (outcome []string) {
	times, o := w.options(args)
	rows := Rows{}
	if watermark, has := o["header"]; has {
		rows.Headers = []sinkwatermark.Batch{w.header(watermark, times[0], o, s)}
	}
	if rewound := w.sources.BeginRead(s.Split, rows.Headers, s.at(), false, w.now); rewound != "" {
		outcome = append(outcome, rewound+" was rewound")
	}
	if len(times) > 0 && w.turn(s) == "waits" {
		w.t.Fatalf("%s has no turn", s.name)
	}
	for i, t := range times {
		row := Row{EventTime: t, InStream: true, HasHeaders: s.HasHeaders(rows.Headers)}
		if timestamp, has := o["timestamp"]; has {
			row.Timestamp, row.HasTimestamp = w.time(timestamp), true
		}
		following := func(int, time.Duration) (LaterRows, error) { return LaterRows{EventTimes: times[i+1:]}, nil }
		rows.Offsets = []int64{int64(s.position)}
		s.position++
		if cause, _ := s.CheckAhead(row, w.now.UnixMicro(), following); cause != nil {
			_, against, _ := strings.Cut(strings.TrimSuffix(cause.Error(), ", more than max_ahead allows"), " after ")
			outcome = append(outcome, fmt.Sprintf("%s fails by %s", seconds(t), against))
			continue
		}
		reached, _ := s.Reach(row, w.now.UnixMicro(), following)
		rows.EventTime, rows.Reached = []int64{t}, []int64{reached}
		rows.Before = []int64{0}
		s.Observe(rows)
		s.RecordRead(w.now)
		if before := rows.Before[0]; t < before && s.IdleAdvance().Explains(t, before) {
			outcome = append(outcome, seconds(t)+" is late after a pause")
		} else if t < before && !s.IsTable() {
			outcome = append(outcome, seconds(t)+" is late")
		}
	}
	_, more := o["more"]
	s.atEnd = !more
	w.endRead(s)
	return outcome
}

func (w *world) header(watermark string, first int64, o map[string]string, s *testSplit) sinkwatermark.Batch {
	waited := w.duration(o["waited"]).Microseconds()
	tag := sinkwatermark.HeaderValue{
		Writer: sinkwatermark.Writer{Pipeline: "first" + o["writer"]}, Watermark: w.time(watermark) + waited, Time: first - w.time(o["shift"]),
		Order: sinkwatermark.Order{OutOfOrder: waited, Disorder: waited, Time: sinkwatermark.ColumnOf("at" + o["shift"])},
	}
	flags := map[string]sinkwatermark.Flags{"none_late": sinkwatermark.NoneLate, "by_rows": sinkwatermark.ByRows, "table": sinkwatermark.Table, "unshuffled": sinkwatermark.Unshuffled}
	for name := range o {
		tag.Order.Flags |= flags[name]
	}
	return sinkwatermark.Batch{HeaderValue: tag, First: int64(s.position), Last: 255}
}

func (s *testSplit) at() Read { return Read{Position: []byte{s.position}} }

func (w *world) endRead(s *testSplit) {
	r := s.at()
	r.AtEnd = s.atEnd
	r.Partition = int32(slices.Index(w.splits, s))
	r.Streams = LeastOfStreams(func(yield func(int64) bool) {
		for _, other := range w.splits {
			if !other.IsTable() && !yield(other.Watermark()) {
				return
			}
		}
	})
	w.sources.EndRead(s.Split, r, w.now)
	switch {
	case s.IsIdle() && !s.WaitsForUpstream():
		w.publish(s, Idle)
	case s.atEnd:
		w.publish(s, Quiet)
	default:
		w.publish(s, Behind)
	}
}

func (w *world) publish(s *testSplit, state State) {
	watermark, _ := s.Output()
	w.sources.Update(s.Progress(), state, watermark, w.now)
}

func (w *world) wait(d time.Duration) {
	delays := Delays{}
	for _, s := range w.settings {
		if !s.Joined {
			delays[s.Name] = 0
		}
	}
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(100 * time.Millisecond)
		for _, s := range w.splits {
			if s.atEnd && !s.ended {
				w.read(s, nil)
			}
		}
		w.answer()
		for _, result := range w.results {
			if result <= w.sources.ClockAt(delays, w.now) {
				w.sources.Request(delays, result)
			}
		}
	}
}

func (w *world) answer() {
	ends := map[int32][]byte{}
	for i, s := range w.splits {
		ends[int32(i)] = s.at().Position
	}
	for _, name := range w.writers.TakeWanted() {
		q, committed := w.writers.Ask(name, w.now), w.committed
		if !q.ReadsCommit {
			committed = nil
		}
		w.writers.Answer(q, committed, ends)
	}
}

func (w *world) hear(source string, args []string) {
	_, o := w.options(args)
	sum := NoSplits
	sum.Highest = w.time(o["highest"])
	if active, has := o["active"]; has {
		sum.Active = w.time(active)
	}
	w.elsewhere[source] = sum
	w.sources.Hear(w.elsewhere, w.now)
}

func (w *world) setMemory(args []string) {
	w.memory.Used = w.time(args[0]) / 1e6
	w.memory.Spilled = slices.Contains(args, "spilled")
	if slices.Contains(args, "large_budget") {
		w.memory.Budget = 10_000
	}
	for _, s := range w.splits {
		if s.Follow(w.sources.EndedTarget(s.Progress(), w.memory)) {
			w.publish(s, Ended)
		}
	}
}

func (w *world) turn(s *testSplit) string {
	watermark, _ := s.Output()
	w.sources.AskForTurn(s.Progress(), watermark, w.now)
	w.sources.Admit(w.memory, func(*Progress) {})
	if w.sources.Withdraw(s.Progress()) {
		return "waits"
	}
	w.sources.EndTurn(s.Progress())
	return "reads"
}

func (w *world) status(source string, needed int64) string {
	sum := SourceStatus{Newest: columnar.MinTime}
	for _, s := range w.splits {
		if status, matters := s.SourceStatus(); matters && s.settings.Name == source {
			var behind time.Time
			if !s.atEnd {
				behind = s.lastRow
			}
			status.AddSplit(s.Split, s.name, behind, w.now)
			sum = status.With(sum)
		}
	}
	wait := sum.Explain(needed, w.now.Add(-10*time.Second), sum.Overdue(needed, w.now), w.now)
	if wait.Cause == "" {
		return "no wait"
	}
	return fmt.Sprint(wait.Cause, " ", wait.Split.ID)
}

var reasonTexts = map[Reason]string{
	Restored: "restored", OwnRows: "rows", OtherSplits: "other splits", OtherInputs: "other inputs", SilenceClock: "clock", Upstream: "upstream",
	StalledUpstream: "stalled upstream", JoinedStreams: "joined streams", TableEvent: "table event", MemoryPressure: "memory",
}

// moves describes the watermarks that have changed since the last call.
func (w *world) moves() (all []string) {
	for _, s := range w.splits {
		if watermark, _ := s.Output(); watermark != s.shown {
			s.shown = watermark
			all = append(all, fmt.Sprintf("%s %s (%s)", s.name, seconds(watermark), reasonTexts[s.Reason()]))
		}
	}
	return all
}

func seconds(t int64) string {
	if t == operator.SinceEver {
		return "since ever"
	}
	return strconv.FormatFloat(float64(t)/1e6, 'f', -1, 64)
}
