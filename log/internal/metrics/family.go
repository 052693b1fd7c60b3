package metrics

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Kind is a Prometheus metric type.
type Kind string

// The kinds of metrics.
const (
	Counter       Kind = "counter"   // monotonic until restart
	Gauge         Kind = "gauge"     // rises and falls
	HistogramKind Kind = "histogram" // durations
)

// Family is a metric by name, for all values of its labels.
type Family struct {
	Name, Help string
	Kind       Kind
	Labels     []string
	desc       *prometheus.Desc
}

// Families are the metrics of a collector.
type Families []*Family

// New adds a metric.
func (f *Families) New(kind Kind, name, help string, labels ...string) *Family {
	family := &Family{name, help, kind, labels, prometheus.NewDesc(name, help, labels, nil)}
	*f = append(*f, family)
	return family
}

// Describe sends all descriptors, like prometheus.Collector.Describe.
func (f Families) Describe(ch chan<- *prometheus.Desc) {
	for _, family := range f {
		ch <- family.desc
	}
}

// Labels is a sample's label set; nil is empty. Samples can share one, so all metrics of a
// partition need only a single set.
type Labels []*dto.LabelPair

// Label builds Labels from alternating names and values.
func Label(pairs ...string) Labels {
	labels := make(Labels, 0, len(pairs)/2)
	for i := 0; i+1 < len(pairs); i += 2 {
		pairs[i+1] = printable(pairs[i+1])
		labels = append(labels, &dto.LabelPair{Name: &pairs[i], Value: &pairs[i+1]})
	}
	slices.SortFunc(labels, func(a, b *dto.LabelPair) int { return cmp.Compare(*a.Name, *b.Name) })
	return labels
}

// printable escapes a label value in Go syntax. Group IDs can be arbitrary bytes: invalid
// UTF-8 would drop the sample, and control codes would reach a terminal. A value that
// already looks escaped is escaped again, so distinct names stay distinct.
func printable(v string) string {
	plain := utf8.ValidString(v) && strings.IndexFunc(v, func(r rune) bool { return !unicode.IsPrint(r) }) < 0
	if plain && strings.Contains(v, `\`) {
		read, err := strconv.Unquote(`"` + v + `"`)
		plain = err != nil || read == v
	}
	if plain {
		return v
	}
	quoted := strconv.Quote(v)
	return quoted[1 : len(quoted)-1]
}

// Emitter sends samples to a scrape.
type Emitter chan<- prometheus.Metric

// Value emits a counter or gauge sample. labels must match the family.
func (e Emitter) Value(f *Family, v float64, labels Labels) { e <- &sample{f, v, labels} }

// Bool emits 1 or 0.
func (e Emitter) Bool(f *Family, v bool, labels Labels) {
	if v {
		e.Value(f, 1, labels)
		return
	}
	e.Value(f, 0, labels)
}

// Durations emits a histogram.
func (e Emitter) Durations(f *Family, d Durations, labels Labels) { e <- &durations{f, d, labels} }

// sample is one value. The client's own constant metrics check and copy their labels
// each time, which for thousands of partitions is most of a scrape.
type sample struct {
	family *Family
	value  float64
	labels Labels
}

func (s *sample) Desc() *prometheus.Desc { return s.family.desc }

func (s *sample) Write(m *dto.Metric) error {
	m.Label = s.labels
	if s.family.Kind == Counter {
		m.Counter = &dto.Counter{Value: &s.value}
	} else {
		m.Gauge = &dto.Gauge{Value: &s.value}
	}
	return nil
}

type durations struct {
	family *Family
	d      Durations
	labels Labels
}

func (h *durations) Desc() *prometheus.Desc { return h.family.desc }

func (h *durations) Write(m *dto.Metric) error {
	m.Label = h.labels
	sum := h.d.Sum.Seconds()
	m.Histogram = &dto.Histogram{SampleCount: &h.d.Count, SampleSum: &sum, Bucket: make([]*dto.Bucket, len(Bounds))}
	for i := range Bounds {
		m.Histogram.Bucket[i] = &dto.Bucket{CumulativeCount: &h.d.Within[i], UpperBound: &bounds[i]}
	}
	return nil
}

// bounds are Bounds in seconds.
var bounds = func() (seconds [len(Bounds)]float64) {
	for i, b := range Bounds {
		seconds[i] = b.Seconds()
	}
	return seconds
}()
