package lifecycle

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The names that every blueprint can read. The stream is what a filter leaves of the sources s1 and s2. The rows
// of probes arrive when all others have been processed, so they meet known tables.
const (
	streamPort = "stream"
	probesPort = "probes"
	tablePort  = "t"
)

const (
	hour = 3600 * second
	day  = 24 * hour
	// disorder is the out_of_order of the sources.
	disorder = hour
)

var (
	streamColumns = []column{{"id", number}, {"k", text}, {"g", text}, {"v", number}, {"at", instant}}
	keyedColumns  = []column{{"id", number}, {"g", text}, {"v", number}, {"k", text}}
)

// A blueprint is one version of an aging pipeline's file.
type blueprint struct {
	bounded bool // it reads a file for each arrival, and ends; otherwise it follows topics
	latest  bool // its streams have start: latest
	splits  int
	moves   int // how often s1 was pointed elsewhere
	second  secondSource
	filter  expr
	parts   []part // each after its inputs
}

// A secondSource says what has become of s2.
type secondSource int

const (
	secondAbsent secondSource = iota
	secondMerged
	secondDetached // it feeds only a sink of its own
)

// A part is an operator.
type part struct {
	name     string
	from     []string // two for a join
	verb     verb
	reworded bool // its calls have needless parentheses
	moves    int  // how often its sink got a new topic
}

func (f blueprint) clone() blueprint {
	f.parts = slices.Clone(f.parts)
	return f
}

// part returns nil if there is none of the name.
func (f blueprint) part(name string) *part {
	if i := slices.IndexFunc(f.parts, func(p part) bool { return p.name == name }); i >= 0 {
		return &f.parts[i]
	}
	return nil
}

// upstream returns a name, and those of all that it reads.
func (f blueprint) upstream(name string) []string {
	all := []string{name}
	if p := f.part(name); p != nil {
		for _, from := range p.from {
			all = append(all, f.upstream(from)...)
		}
	}
	return all
}

// behind returns the parts that depend on a name, including the one that has it.
func (f blueprint) behind(name string) (all []part) {
	for _, p := range f.parts {
		if slices.Contains(f.upstream(p.name), name) {
			all = append(all, p)
		}
	}
	return all
}

// windowOf returns the aggregate with a window that a part is or depends on, or the zero value.
func (f blueprint) windowOf(name string) aggregate {
	for _, name := range f.upstream(name) {
		if p := f.part(name); p != nil && p.aggregate().window.kind != "" {
			return p.aggregate()
		}
	}
	return aggregate{}
}

// byWindow reports whether a part has early results of windows, or keeps those of each window apart.
func (f blueprint) byWindow(name string) bool {
	p := f.part(name)
	if p == nil || len(p.from) != 1 {
		return false
	}
	ranking, _ := p.verb.(top)
	keyed := slices.Contains(slices.Concat(ranking.by, p.aggregate().by), "window_start")
	return p.aggregate().onChange || (keyed || !p.hasState()) && f.byWindow(p.from[0])
}

// forgets reports whether a part emits a table, and keeps only its open windows.
func (f blueprint) forgets(name string) bool {
	return f.byWindow(name) && (f.part(name).aggregate().onChange || !slices.ContainsFunc(f.behind(name), func(p part) bool { return !f.byWindow(p.name) }))
}

// replays reports whether a part reads rows that no table keeps: those of a stream, or final windows.
func (f blueprint) replays(p part) bool {
	return !p.looksUp() && slices.ContainsFunc(p.from, func(from string) bool {
		in := f.part(from)
		return from == streamPort || in != nil && (in.aggregate().window.kind != "" || f.byWindow(from) || !in.hasState() && f.replays(*in))
	})
}

// sources returns the names of the sources.
func (f blueprint) sources() []string {
	all := []string{"s1"}
	if f.second != secondAbsent {
		all = append(all, "s2")
	}
	if f.behind(tablePort) != nil {
		all = append(all, tablePort)
	}
	return append(all, probesPort)
}

// place returns the topic or folder of a source.
func (f blueprint) place(source string) string {
	if source == "s1" {
		return fmt.Sprint("s1-", f.moves)
	}
	return source
}

func (f blueprint) String() string {
	var text strings.Builder
	text.WriteString("sources:\n")
	for _, name := range f.sources() {
		connector := fmt.Sprintf("topic: {name: %s, start: %s, changes: true}", f.place(name), map[bool]string{false: "earliest", true: "latest"}[f.latest])
		if f.bounded {
			connector = fmt.Sprintf("file: '%s/*.json'", f.place(name))
		}
		if name == tablePort {
			text.WriteString("  t: {topic: t, format: json, schema: {id: int64, g: string|null, v: int64|null}, record: {k: key}, table: k, event_time: {idle: 1s}}\n")
			continue
		}
		fmt.Fprintf(&text, "  %s: {%s, format: json, schema: {id: int64, k: string, g: string|null, v: int64|null, at: timestamp}, "+
			"event_time: {field: at, out_of_order: %s, idle: never, max_ahead: unlimited}}\n", name, connector, duration(disorder))
	}
	merged := map[bool]string{false: "s1", true: "[s1, s2]"}[f.second == secondMerged]
	fmt.Fprintf(&text, "operators:\n  kept: {from: %s, %v}\n  stream: {from: kept, set: {day: date(at)}}\n", merged, filter{f.filter})
	for _, p := range f.parts {
		text.WriteString(p.yaml())
	}
	text.WriteString("sinks:\n")
	if f.second == secondDetached {
		text.WriteString("  s2_out: {from: s2, topic: s2-out}\n")
	}
	for _, p := range f.shown() {
		fmt.Fprintf(&text, "  %s: {from: %s, topic: %s}\n", p.sink(), p.name, p.topic())
	}
	return text.String()
}

// shown returns what has a sink: the parts with state, and the probes.
func (f blueprint) shown() []part {
	return append(slices.DeleteFunc(slices.Clone(f.parts), func(p part) bool { return !p.hasState() }), part{name: probesPort})
}

// isValid reports whether the file parses, and the test can identify the rows of every sink.
func (f blueprint) isValid() bool {
	if _, err := (pipeline{text: f.String(), statePartitions: 1}).parse(); err != nil || f.behind(streamPort) == nil {
		return false
	}
	if slices.ContainsFunc(f.parts, func(p part) bool { return verbName(p.verb) == "aggregate" && len(p.calls()) == 0 }) {
		return false
	}
	ports := past{file: f}.evaluate(reading{})
	return !slices.ContainsFunc(f.parts, func(p part) bool {
		if ranking, ok := p.verb.(top); ok && len(without(ranking.order, ports[p.from[0]].names(number)...)) > 0 {
			return true // the model orders only integers
		}
		if slices.ContainsFunc(p.calls(), func(c computed) bool { return slices.Contains(ports[p.from[0]].names(other), c.argument) }) {
			return true // and computes with no averages
		}
		if only, ok := p.verb.(filter); ok && slices.Contains(ports[p.from[0]].names(other), only.where.column) {
			return true // and compares none
		}
		return len(p.from) == 2 && !slices.Equal(ports[p.from[right]].key, []string{"k"}) || !p.hasState() && len(f.behind(p.name)) == 1
	})
}

var callArgument = regexp.MustCompile(`\((\w+)\)`)

func (p part) yaml() string {
	from, verb := p.from[0], p.verb.String()
	if len(p.from) == 2 {
		from = fmt.Sprintf("{left: %s, right: %s}", p.from[left], p.from[right])
	}
	if p.reworded {
		verb = callArgument.ReplaceAllString(verb, "(($1))")
	}
	return fmt.Sprintf("  %s: {from: %s, %s}\n", p.name, from, verb)
}

func (p part) sink() string  { return p.name + "_out" }
func (p part) topic() string { return fmt.Sprint(p.name, "-out-", p.moves) }

func (p part) hasState() bool {
	_, filters := p.verb.(filter)
	return p.verb != nil && !filters
}

func (p part) looksUp() bool {
	j, joins := p.verb.(join)
	return joins && !j.regular
}

// aggregate returns the zero value if the part has another verb.
func (p part) aggregate() aggregate {
	a, _ := p.verb.(aggregate)
	return a
}

func (p part) calls() []computed { return p.aggregate().compute }

func (p *part) setCalls(calls []computed) {
	a := p.aggregate()
	a.compute = calls
	p.verb = a
}

// shape returns the part's verb without its calls.
func (p part) shape() string {
	if p.calls() != nil {
		p.setCalls(nil)
	}
	return p.verb.String()
}

// identity returns the columns that tell the rows of a part's results apart.
func (f blueprint) identity(p part, results relation) []string {
	switch a := p.aggregate(); {
	case p.verb == nil || len(p.from) == 2:
		return []string{"id"}
	case results.table:
		return results.key
	default:
		return append(slices.Clone(a.by), "window_start", "window_end")
	}
}

// instantOf returns the time of a timestamp or date in a result.
func instantOf(v any) int64 {
	at, err := time.Parse(time.RFC3339, v.(string))
	if err != nil {
		at = must(time.Parse(time.DateOnly, v.(string)))
	}
	return at.Sub(origin).Microseconds()
}

func dateOf(t int64) string { return timestamp(t)[:len(time.DateOnly)] }

// A revision changes a blueprint. It reports false if that lacks what it would change.
type revision func(*blueprint) bool

func addParts(parts ...part) revision {
	return func(f *blueprint) bool {
		f.parts = append(f.parts, parts...)
		return true
	}
}

func removePart(name string) revision {
	return func(f *blueprint) bool {
		gone := f.behind(name)
		f.parts = slices.DeleteFunc(f.parts, func(p part) bool {
			return slices.ContainsFunc(gone, func(g part) bool { return g.name == p.name })
		})
		return gone != nil
	}
}

func changePart(name string, change func(*part)) revision {
	return func(f *blueprint) bool {
		p := f.part(name)
		if p != nil {
			change(p)
		}
		return p != nil
	}
}

// changeCalls passes change a copy of an aggregate's calls.
func changeCalls(name string, change func([]computed) []computed) revision {
	return changePart(name, func(p *part) { p.setCalls(change(slices.Clone(p.calls()))) })
}

// putCall adds a call at about an index, or replaces the one of its name.
func putCall(c computed, index int) func([]computed) []computed {
	return func(calls []computed) []computed {
		calls = slices.DeleteFunc(calls, func(o computed) bool { return o.name == c.name })
		if slices.ContainsFunc(calls, func(o computed) bool { o.name = c.name; return o == c }) {
			return nil // it would share the other's state
		}
		return slices.Insert(calls, index%(len(calls)+1), c)
	}
}

func changeFilter(where expr) revision {
	return func(f *blueprint) bool {
		f.filter = where
		return true
	}
}

func moveSource(f *blueprint) bool {
	f.moves++
	return true
}

func retireSecond(to secondSource) revision {
	return func(f *blueprint) bool {
		was := f.second
		f.second = to
		return was == secondMerged
	}
}
