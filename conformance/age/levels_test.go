//go:build linux

package age

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// quantity is something that must not grow with age. It may exceed the second month's highest value by a tenth and
// by slack, which is for buffers that fill slowly, and for what depends on how long the days have taken.
type quantity struct {
	name  string
	slack float64
}

var (
	heap        = quantity{"bytes of live heap", 4 << 20}
	goroutines  = quantity{"goroutines", 5}
	descriptors = quantity{"descriptors", 20}
	series      = quantity{"series of metrics", 20}
	files       = quantity{"files", 100}
	otherBytes  = quantity{"bytes beside segments", 1 << 20}
	stateKeys   = quantity{"keys of state", 50}
	logBytes    = quantity{"bytes of segments", 100 << 10}
	liveKeys    = quantity{"live keys", 60}
	liveBytes   = quantity{"live bytes", 12 << 10}
	chartBytes  = quantity{"bytes read for a chart", 10 << 10}
)

// keptTopics have a result for each day, which is meant to stay.
var keptTopics = []string{"shop-days", "shop-best", "shop-peaks", "logs-days", "reloaded-days", "restarted-days"}

// slowTopics shrink by rules that no setting speeds up: after ten minutes, or in segments of 16 MiB and more.
var slowTopics = []string{"hooks.intake.in", "hooks.outbox.out", "__consumer_offsets", "__transaction_state"}

type gauge struct {
	of string
	quantity
}

type sample map[gauge]float64

// measure views the dashboard, and reads all gauges.
func (s *site) measure() sample {
	const fetched = `millrace_topic_fetched_bytes_total{topic="shop-best"}`
	before := s.scrape(s.server)[fetched]
	s.viewDashboard()
	now := sample{{"shop-best", chartBytes}: s.scrape(s.server)[fetched] - before}
	kept := s.keptDirs()
	for _, p := range s.processes() {
		s.until(func() error {
			_, err := p.get("/v1/pipelines") // as the console's first page does
			return err
		})
		now.addMetrics(p.name, s.scrape(p))
		now.addFiles(p.name, s.path(p.name), kept)
	}
	s.topics.measure(now)
	return now
}

// keptDirs returns the names of the server's directories for keptTopics.
func (s *site) keptDirs() (names []string) {
	listed, err := s.admin.ListTopics(s.t.Context(), keptTopics...)
	s.must(err)
	for _, t := range listed {
		names = append(names, fmt.Sprintf("%x-%x-%x-%x-%x", t.ID[:4], t.ID[4:6], t.ID[6:8], t.ID[8:10], t.ID[10:]))
	}
	return names
}

func (s sample) addMetrics(process string, metrics map[string]float64) {
	s[gauge{process, series}] = float64(len(metrics))
	for key, value := range metrics {
		switch name, labels, _ := strings.Cut(key, "{"); name {
		case "go_memstats_next_gc_bytes":
			s[gauge{process, heap}] = value / 2
		case "go_goroutines":
			s[gauge{process, goroutines}] = value
		case "process_open_fds":
			s[gauge{process, descriptors}] = value
		case "millrace_pipeline_state_keys":
			s[gauge{label(labels, "pipeline") + ":" + label(labels, "node"), stateKeys}] = value
		case "millrace_partition_size_bytes":
			if topic := label(labels, "topic"); !slices.Contains(keptTopics, topic) && !slices.Contains(slowTopics, topic) {
				s[gauge{topic, logBytes}] += value
			}
		}
	}
}

func label(labels, name string) string {
	_, rest, _ := strings.Cut(labels, name+`="`)
	value, _, _ := strings.Cut(rest, `"`)
	return value
}

// addFiles counts the files below a directory. It ignores those that are deleted meanwhile.
func (s sample) addFiles(process, dir string, except []string) {
	const segmentName = len("00000000000000000000.log")
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if slices.Contains(except, filepath.Base(path)) {
			return filepath.SkipDir
		}
		if err == nil {
			s[gauge{process, files}]++
			isSegment := filepath.Ext(path) == ".log" && len(info.Name()) == segmentName
			if !isSegment && filepath.Base(filepath.Dir(path)) != "journal" { // which gets its few large files when it needs them
				s[gauge{process, otherBytes}] += float64(info.Size())
			}
		}
		return nil
	})
}

// levels holds the values of each gauge by period: the second month, and then each third of the rest.
// Most gauges rise and fall with compaction or garbage collection. Only a leak raises the lowest value of a period.
type levels map[gauge]*[4][]float64

func (l levels) add(day int, s sample) {
	if day < month {
		return
	}
	period := 0
	if day >= 2*month {
		period = 1 + 3*(day-2*month)/(*days-2*month)
	}
	for g, value := range s {
		if l[g] == nil {
			l[g] = &[4][]float64{{0}}
		}
		l[g][period] = append(l[g][period], value)
	}
}

func (l levels) limit(g gauge) float64 {
	limit := 1.1*slices.Max(l[g][0]) + g.slack
	if g == (gauge{"shop.changelog", logBytes}) { // it has ten seconds of dedup's tombstones, which are few while days are slow
		return max(limit, 1<<20)
	}
	return limit
}

// lows returns the lowest value of each period after the second month.
func (l levels) lows(g gauge) (lows []float64) {
	for _, values := range l[g][1:] {
		if len(values) > 0 {
			lows = append(lows, slices.Min(values))
		}
	}
	return lows
}

func (l levels) check(t *testing.T) {
	measured := map[quantity]bool{}
	for _, g := range l.gauges() {
		measured[g.quantity] = true
		if slices.ContainsFunc(l.lows(g), func(low float64) bool { return low > l.limit(g) }) {
			t.Errorf("the %s of %s grow: at most %.0f in the second month, and then at least %.0f", g.name, g.of, slices.Max(l[g][0]), l.lows(g))
		}
	}
	for _, q := range []quantity{heap, goroutines, descriptors, stateKeys, logBytes, liveKeys} {
		if len(l) > 0 && !measured[q] {
			t.Errorf("no %s were measured", q.name)
		}
	}
}

func (l levels) table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%-50s %9s %9s  %s\n", "", "month 2", "limit", "later lows")
	for _, g := range l.gauges() {
		fmt.Fprintf(&b, "%-23s %-26s %9.0f %9.0f  %.0f\n", g.name, g.of, slices.Max(l[g][0]), l.limit(g), l.lows(g))
	}
	return b.String()
}

func (l levels) gauges() []gauge {
	return slices.SortedFunc(maps.Keys(l), func(a, b gauge) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.of, b.of)) })
}
