package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"
)

// The units of a line.
const (
	nsPerEvent    = "ns"
	usPerEvent    = "µs"
	bytesPerEvent = "bytes"
	milliseconds  = "ms"
	kibibytes     = "KiB"
	mebibytes     = "MiB"

	thousandsPerSecond = "k/s"
)

// A report is the JSON file. Tables and chart are made from it alone.
type report struct {
	Date     string            `json:"date"`
	Machine  string            `json:"machine"`
	Methods  map[string]string `json:"methods"` // by part: the flags that its figures depend on, in words
	Against  string            `json:"against,omitempty"`
	Lines    []*line           `json:"lines"`
	Remarks  []string          `json:"remarks,omitempty"`
	Failures []string          `json:"failures,omitempty"`
}

// A line is one figure of a work. Less is better, except for a rate.
type line struct {
	Part   string               `json:"part"`
	Work   string               `json:"work"`
	Title  string               `json:"title"`
	Unit   string               `json:"unit"`
	Values map[string][]float64 `json:"values"` // by side, by brokerOf a side, and eventsPerEpoch
}

// eventsPerEpoch names the mean size of Millrace's epochs, which is also that of DBSP's steps.
const eventsPerEpoch = "events per epoch"

// brokerOf names the time that the broker spends on a side's job.
func brokerOf(side string) string { return side + " broker" }

// sections are the parts as tables and chart show them.
var sections = []struct {
	part, title string
	peers       []string
}{
	{steadyPart, "Steady input", []string{flink, flink10}},
	{latencyPart, "Latency under steady input", []string{flink, flink10}},
	{enginesPart, "Backlogs", []string{flink, flink10, streams, duckdb}},
	{workersPart, "Several workers", []string{streams}},
	{servicePart, "A service", []string{streams}},
	{nexmarkPart, "Nexmark", []string{flink, flink10}},
	{linkPart, "The link to the broker", []string{flink}},
	{statePart, "State larger than memory", []string{inMemory, flink}},
	{keysPart, "Cost against the number of keys", []string{flink10}},
	{queriesPart, "Queries", []string{duckdb}},
	{tpchPart, "TPC-H", []string{duckdb}},
	{stepsPart, "Changing tables", []string{dbsp}},
	{logPart, "The log", []string{kafka}},
	{importPart, "Moving in", []string{mirror}},
}

func newReport(o options) *report {
	model := runtime.GOARCH
	info, _ := os.ReadFile("/proc/cpuinfo") // only on Linux
	if m := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(info); m != nil {
		model = string(m[1])
	}
	setup := fmt.Sprintf("The log is %s. Peers commit every %g s, unless the column says otherwise.", titles[o.broker], o.commit.Seconds())
	const untilCommit = "A backlog of %d events, counted until the last commit. %s"
	backlog := fmt.Sprintf(untilCommit, o.rows, setup)
	return &report{
		Date:    time.Now().Format(time.DateOnly),
		Machine: fmt.Sprintf("%d CPUs (%s), %s, %s", runtime.NumCPU(), model, runtime.GOOS, runtime.Version()),
		Against: o.against,
		Methods: map[string]string{
			steadyPart:  fmt.Sprintf("%d requests a second, counted for %g s. %s", requestsPerSecond, o.duration.Seconds(), setup),
			latencyPart: "The median time until a `read_committed` consumer has a result.",
			enginesPart: fmt.Sprintf(untilCommit, o.backlog, setup),
			workersPart: backlog,
			servicePart: backlog,
			stepsPart:   backlog,
			nexmarkPart: backlog + "\n" + notRun,
			linkPart:    fmt.Sprintf("Wall time for a backlog of %d events in one partition, and stored bytes per event. The log is Millrace.", o.rows),
			statePart:   fmt.Sprintf("%d keys. %s", o.keys, setup),
			keysPart:    fmt.Sprintf("`dedup` of new IDs, with Flink on RocksDB. Steady input counts for %g s. The log is %s.", o.stateDuration.Seconds(), titles[o.broker]),
			queriesPart: fmt.Sprintf("With `-rows %d`.", o.rows),
			tpchPart:    fmt.Sprintf("Processor time of the whole command, at scale %g.", o.scale),
		},
	}
}

// readReports joins the reports of several runs. Figures of the same work count like rounds.
func readReports(paths ...string) (*report, error) {
	all := &report{Methods: map[string]string{}}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		var r report
		if err := json.Unmarshal(text, &r); err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
		all.Date, all.Machine = r.Date, r.Machine
		all.Against = cmp.Or(all.Against, r.Against)
		if r.Against != "" && r.Against != all.Against {
			return nil, fmt.Errorf("%s compares with %s, and an earlier file with %s", path, r.Against, all.Against)
		}
		for _, l := range r.Lines {
			if method, seen := all.Methods[l.Part]; seen && method != r.Methods[l.Part] {
				return nil, fmt.Errorf("%s has measured the part %s with other flags than an earlier file", path, l.Part)
			}
			all.Methods[l.Part] = r.Methods[l.Part]
			for side, values := range l.Values {
				for _, v := range values {
					all.add(work{part: l.Part, name: l.Work}, l.Title, l.Unit, side, v)
				}
			}
		}
		all.Remarks = append(all.Remarks, r.Remarks...)
		all.Failures = append(all.Failures, r.Failures...)
	}
	return all, nil
}

// remark keeps and prints a trial's remark, if it has one.
func (r *report) remark(w work, t *trial) {
	if t.remark != "" {
		text := fmt.Sprintf("%s, %s: %s.", w.name, t.side, t.remark)
		r.Remarks = append(r.Remarks, text)
		fmt.Fprintln(os.Stderr, text)
	}
}

func (r *report) add(w work, title, unit, side string, value float64) {
	i := slices.IndexFunc(r.Lines, func(l *line) bool { return l.Part == w.part && l.Work == w.name && l.Title == title })
	if i < 0 {
		i, r.Lines = len(r.Lines), append(r.Lines, &line{w.part, w.name, title, unit, map[string][]float64{}})
	}
	r.Lines[i].Values[side] = append(r.Lines[i].Values[side], math.Round(value*100)/100)
}

// save writes name.json, name.md and name.svg.
func (r *report) save(name string) error {
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(name+".json", append(text, '\n'), 0o644),
		os.WriteFile(name+".md", []byte(r.tables()), 0o644),
		os.WriteFile(name+".svg", []byte(r.chart()), 0o644))
}

// tables returns the report as Markdown.
func (r *report) tables() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s, %s.\n", r.Date, r.Machine)
	b.WriteString("Nanoseconds and microseconds are processor time per event, the engine's + the broker's. A ratio is the peer's figure over Millrace's, " +
		"in brackets with the broker, and bold where Millrace loses.\n")
	for _, s := range sections {
		lines := r.part(s.part)
		if len(lines) == 0 {
			continue
		}
		s.peers = slices.DeleteFunc(slices.Clone(s.peers), func(peer string) bool {
			return !slices.ContainsFunc(lines, func(l *line) bool { return len(l.Values[peer]) > 0 })
		})
		fmt.Fprintf(&b, "\n### %s\n\n| | %s |", s.title, titles[millrace])
		for _, peer := range s.peers {
			fmt.Fprintf(&b, " %s | ratio |", titles[peer])
		}
		fmt.Fprintf(&b, "\n|---|---:|%s\n", strings.Repeat("---:|---:|", len(s.peers)))
		for _, l := range lines {
			fmt.Fprintf(&b, "| %s | %s |", l.label(), l.figure(millrace))
			for _, peer := range s.peers {
				fmt.Fprintf(&b, " %s | %s |", l.figure(peer), ratiosCell(l.ratio(peer), l.ratioWithBroker(peer)))
			}
			b.WriteString("\n")
		}
		if (s.part == nexmarkPart || s.part == tpchPart) && len(s.peers) > 0 {
			_, n := geometricMean(lines, s.peers[0], (*line).ratio)
			fmt.Fprintf(&b, "| geometric mean of %d queries | |", n)
			for _, peer := range s.peers {
				mean, _ := geometricMean(lines, peer, (*line).ratio)
				withBroker, _ := geometricMean(lines, peer, (*line).ratioWithBroker)
				fmt.Fprintf(&b, " | %s |", ratiosCell(mean, withBroker))
			}
			b.WriteString("\n")
		}
		if method := r.Methods[s.part]; method != "" {
			fmt.Fprintf(&b, "\n%s\n", method)
		}
	}
	r.pairs(&b, "Events per second, by the wall clock", oneProcessor, twoProcessors)
	r.pairs(&b, "Against "+r.Against, otherRevision, millrace)
	r.pairs(&b, "SQL against the verbs", millrace, inSQL)
	r.pairs(&b, "SQL without declared sources against the verbs", millrace, atPrompt)
	if len(r.Remarks) > 0 {
		fmt.Fprintf(&b, "\n### Remarks\n\n- %s\n", strings.Join(r.Remarks, "\n- "))
	}
	for _, f := range r.Failures {
		fmt.Fprintf(&b, "\nFailed:\n\n```\n%s\n```\n", f)
	}
	return b.String()
}

// pairs writes a table of the lines that have figures for two forms of Millrace, with the second's over the first's.
func (r *report) pairs(b *strings.Builder, title, first, second string) {
	head := fmt.Sprintf("\n### %s\n\n| | %s | %s | ratio |\n|---|---:|---:|---:|\n", title, titles[first], titles[second])
	for _, l := range r.Lines {
		if l.median(first) > 0 && l.median(second) > 0 {
			fmt.Fprintf(b, "%s| %s | %s | %s | %s |\n", head, l.label(), l.figure(first), l.figure(second), l.change(first, second))
			head = ""
		}
	}
	ratio := func(l *line, side string) float64 {
		if l.median(first) == 0 {
			return 0
		}
		return l.median(side) / l.median(first)
	}
	if mean, n := geometricMean(r.part(nexmarkPart), second, ratio); n > 0 {
		fmt.Fprintf(b, "| geometric mean of %d queries | | | %.2f |\n", n, mean)
	}
	if mean, n := geometricMean(r.part(tpchPart), second, ratio); n > 0 {
		fmt.Fprintf(b, "| geometric mean of %d queries of TPC-H | | | %.2f |\n", n, mean)
	}
}

// change returns the second side's figure over the first's, and the same for their brokers. Of latencies it gives the difference.
func (l *line) change(first, second string) string {
	if l.Part == latencyPart {
		return fmt.Sprintf("%+.0f ms", l.median(second)-l.median(first))
	}
	text := fmt.Sprintf("%.2f", l.median(second)/l.median(first))
	if broker := l.median(brokerOf(first)); broker > 0 {
		text += fmt.Sprintf(", broker %.2f", l.median(brokerOf(second))/broker)
	}
	return text
}

func (r *report) part(name string) []*line {
	return slices.DeleteFunc(slices.Clone(r.Lines), func(l *line) bool { return l.Part != name })
}

func (l *line) label() string {
	title := l.Title
	if n := l.median(eventsPerEpoch); n > 0 {
		title += fmt.Sprintf(" (%.0f events)", n)
	}
	if isNexmark(l.Work) {
		return l.Work + ": " + title
	}
	return title
}

// median returns 0 for a side that has no values.
func (l *line) median(side string) float64 {
	v := slices.Sorted(slices.Values(l.Values[side]))
	if len(v) == 0 {
		return 0
	}
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

func (l *line) figure(side string) string {
	places := 0
	if l.Unit == usPerEvent || l.Unit == milliseconds && l.median(side) < 100 {
		places = 1
	}
	switch {
	case len(l.Values[side]) == 0:
		return ""
	case l.median(brokerOf(side)) > 0:
		return fmt.Sprintf("%.*f + %.*f %s", places, l.median(side), places, l.median(brokerOf(side)), l.Unit)
	}
	return fmt.Sprintf("%.*f %s", places, l.median(side), l.Unit)
}

// ratio returns a peer's figure over Millrace's, or 0 if one is missing.
func (l *line) ratio(peer string) float64 {
	if ours := l.median(millrace); ours > 0 {
		return l.median(peer) / ours
	}
	return 0
}

// ratioWithBroker is ratio with the broker's time on both sides, or 0 if the line has none.
func (l *line) ratioWithBroker(peer string) float64 {
	if broker := l.median(brokerOf(millrace)); broker > 0 && len(l.Values[brokerOf(peer)]) > 0 {
		return (l.median(peer) + l.median(brokerOf(peer))) / (l.median(millrace) + broker)
	}
	return 0
}

// geometricMean returns the mean of the n lines that have a ratio.
func geometricMean(lines []*line, peer string, ratioOf func(*line, string) float64) (mean float64, n int) {
	sum := 0.0
	for _, l := range lines {
		if ratio := ratioOf(l, peer); ratio > 0 {
			sum, n = sum+math.Log(ratio), n+1
		}
	}
	if n == 0 {
		return 0, 0
	}
	return math.Exp(sum / float64(n)), n
}

func ratioText(ratio float64) string {
	if ratio < 1 {
		return fmt.Sprintf("%.2f", ratio)
	}
	return fmt.Sprintf("%.1f", ratio)
}

func ratiosCell(ratio, withBroker float64) string {
	if withBroker == 0 {
		return ratioCell(ratio)
	}
	return fmt.Sprintf("%s (%s)", ratioCell(ratio), ratioCell(withBroker))
}

func ratioCell(ratio float64) string {
	switch {
	case ratio == 0:
		return ""
	case ratio < 1:
		return "**" + ratioText(ratio) + "**"
	}
	return ratioText(ratio)
}
