package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const meteredPipeline = `pipeline: metered
sources:
  in: {topic: in, schema: {at: timestamp(s)}, event_time: {field: at, out_of_order: 0s}}
operators:
  counts: {from: in, aggregate: {window: {tumbling: 1m}, compute: {n: count()}}}
sinks:
  out: {from: counts, topic: out}
  failed: {from: errors, stdout: {}}
`

// runMetered runs meteredPipeline with flags that name the broker, and feeds it a sampled record,
// an unsampled one that closes its window, a late one and a sampled one that fails. It returns
// the metrics once all are committed.
func runMetered(t *testing.T, broker string, flags ...string) (run *background, metrics string) {
	t.Helper()
	admin := ownAddress(t)
	run = start(t, append([]string{"run", file(t, "p.yaml", meteredPipeline), "--data", t.TempDir(), "--admin-listen", admin}, flags...)...)
	run.until(t, "running metered")
	await := func(text string) {
		t.Helper()
		testwait.For(t, func() error {
			_, metrics = get(t, admin, "/metrics", "")
			if err := holdsAll(metrics, text); err != nil {
				return fmt.Errorf("%w\n%s", err, &run.stderr)
			}
			return nil
		})
	}
	await(`millrace_pipeline_status{pipeline="metered",status="running"} 1`)
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic("in"))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	for i, r := range [][2]string{{`{"at":100}`, "01"}, {`{"at":900}`, "00"}, {`{"at":101}`, "00"}, {"{", "01"}} {
		parent := kgo.RecordHeader{Key: "traceparent", Value: fmt.Appendf(nil, "00-%032d-%016d-%s", i+1, i+1, r[1])}
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Value: []byte(r[0]), Headers: []kgo.RecordHeader{parent}}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	await(`millrace_pipeline_committed_rows_total{pipeline="metered"} 4`)
	await(`millrace_pipeline_last_commit_timestamp_seconds{`)
	await(`millrace_pipeline_late_rows_total{kind="operator",node="counts",pipeline="metered"} 1`)
	await(`millrace_pipeline_failed_rows_total{kind="source",node="in",pipeline="metered"} 1`)
	await(`millrace_pipeline_lag_rows{kind="source",node="in",pipeline="metered"} 0`)
	return run, metrics
}

func TestMetricsAndSpansWithBrokers(t *testing.T) {
	var spans lockedBuffer
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var data tracepb.TracesData // has the fields of an export request
		if body, err := io.ReadAll(r.Body); err == nil && (r.URL.Path != "/v1/traces" || proto.Unmarshal(body, &data) != nil) {
			t.Errorf("%s received %q", r.URL, body)
		}
		for _, resource := range data.ResourceSpans {
			fmt.Fprintln(&spans, resource.Resource)
			for _, s := range resource.ScopeSpans[0].Spans {
				fmt.Fprintf(&spans, "%s: %x-%x\n", s.Name, s.TraceId, s.ParentSpanId)
			}
		}
	}))
	defer collector.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
	t.Setenv("OTEL_SERVICE_NAME", "checkout")
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "10")
	broker, _ := server(t, t.TempDir())
	run, _ := runMetered(t, broker, "--brokers", broker)
	parent := func(n int) string { return fmt.Sprintf("%032d-%016d", n, n) }
	testwait.For(t, func() error {
		return holdsAll(spans.String(), "checkout", "epoch: ", "commit: ", "process in: "+parent(1), "send out: "+parent(1), "fail in: "+parent(4), "send failed: "+parent(4))
	})
	if status := run.stop(t); status != 0 || strings.Contains(spans.String(), parent(2)) {
		t.Errorf("status %d; an unsampled record must have no span:\n%s", status, spans.String())
	}
	millrace(t, "", "consume", "out", "-o", "json", "--brokers", broker).want(t, 0, "00-"+parent(1)+"-01")
}

// promQuery is a PromQL expression, and the legend or summary that uses its labels.
type promQuery struct{ title, expr, text string }

func decodeDoc(t *testing.T, path string, decode func([]byte, any) error, into any) {
	t.Helper()
	text, err := os.ReadFile("../docs/" + path)
	if err == nil {
		err = decode(text, into)
	}
	if err != nil {
		t.Fatal(path, err)
	}
}

func dashboardQueries(t *testing.T) (queries []promQuery) {
	t.Helper()
	var dashboard struct {
		Templating struct {
			List []struct{ Name, Type, Query string }
		}
		Panels []struct {
			ID          int
			Type, Title string
			Datasource  struct{ UID string }
			Targets     []struct{ Expr, LegendFormat string }
		}
	}
	decodeDoc(t, "grafana/millrace.json", json.Unmarshal, &dashboard)
	variables := []string{"$__rate_interval", "1m", "$__range", "1h"}
	add := func(title, expr, text string) {
		if expr = strings.NewReplacer(variables...).Replace(expr); strings.Contains(expr, "$") {
			t.Errorf("%s uses an unknown variable: %s", title, expr)
		}
		queries = append(queries, promQuery{title, expr, text})
	}
	for _, v := range dashboard.Templating.List {
		if v.Type == "query" {
			add(v.Name, regexp.MustCompile(`^label_values\((.*), (\w+)\)$`).ReplaceAllString(v.Query, "count by ($2) ($1)"), "")
		}
		variables = append(variables, "$"+v.Name, ".+")
	}
	ids := map[int]bool{}
	for _, p := range dashboard.Panels {
		if ids[p.ID] || p.Type != "row" && (len(p.Targets) == 0 || p.Datasource.UID != "${datasource}") {
			t.Errorf("panel %q needs an id of its own, a query and the selected data source", p.Title)
		}
		ids[p.ID] = true
		for _, q := range p.Targets {
			add(p.Title, q.Expr, q.LegendFormat)
		}
	}
	return queries
}

// pipelineAlerts returns the rules about pipelines. Package log checks the others.
func pipelineAlerts(t *testing.T) (queries []promQuery) {
	t.Helper()
	var rules struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr string
				Annotations struct{ Summary string }
			}
		}
	}
	decodeDoc(t, "prometheus/alerts.yml", yaml.Unmarshal, &rules)
	for _, g := range rules.Groups {
		for _, r := range g.Rules {
			if strings.Contains(r.Expr, "millrace_pipeline_") {
				queries = append(queries, promQuery{r.Alert, r.Expr, r.Annotations.Summary})
			}
		}
	}
	return queries
}

var (
	promSelector = regexp.MustCompile(`\b((?:millrace|kafka)_\w+)(\{.*?\})?`)
	promEquality = regexp.MustCompile(`\w+="[^"]*"`)
	promLabelUse = regexp.MustCompile(`\b(?:by|on) \((.*?)\)|(\w+)(?:=~|!=|!~)"|\{\{(\w+)\}\}|\$labels\.(\w+)`)
)

// missingFrom returns the metrics, labels and label values that q uses and a scrape lacks.
func (q promQuery) missingFrom(metrics string) (missing []string) {
	var labels []string
	for _, use := range promLabelUse.FindAllStringSubmatch(q.expr+q.text, -1) {
		for label := range strings.SplitSeq(strings.Join(use[1:], ""), ", ") {
			if label != "job" && label != "instance" { // Prometheus adds these
				labels = append(labels, label+"=")
			}
		}
	}
	for _, selector := range promSelector.FindAllStringSubmatch(q.expr, -1) {
		series := strings.Join(regexp.MustCompile(`\n`+selector[1]+`[{ ].*`).FindAllString(metrics, -1), "")
		if series == "" {
			missing = append(missing, selector[1])
		}
		for _, label := range append(promEquality.FindAllString(selector[2], -1), labels...) {
			if !strings.Contains(series, "{"+label) && !strings.Contains(series, ","+label) {
				missing = append(missing, label)
			}
		}
	}
	return missing
}

func TestDashboardAndAlertsMatchTheMetrics(t *testing.T) {
	t.Parallel()
	broker := ownAddress(t)
	_, metrics := runMetered(t, broker, "--listen", broker)
	tiered := startTiered(t, t.TempDir(), "--tier", t.TempDir())
	tiered.createClicks(t)
	millrace(t, "", tiered.args("config set broker backup.interval.ms=300000")...).want(t, 0)
	metrics += tiered.untilMetric(t, "millrace_tier_size_bytes")
	panels, alerts := dashboardQueries(t), pipelineAlerts(t)
	if len(panels) == 0 || len(alerts) == 0 {
		t.Fatalf("%d dashboard queries, %d alerts", len(panels), len(alerts))
	}
	for _, q := range append(panels, alerts...) {
		if missing := q.missingFrom(metrics); missing != nil {
			t.Errorf("%s uses %q, which /metrics lacks", q.title, missing)
		}
	}
	wrong := promQuery{expr: `sum by (key) (millrace_pipeline_status{status="asleep"})`, text: "{{node}}"}
	if missing := wrong.missingFrom(metrics); len(missing) != 3 {
		t.Errorf("of three mistakes the check finds %q", missing)
	}
}

func TestPromtoolAcceptsDashboardAndAlerts(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("promtool is not installed")
	}
	var rules strings.Builder
	rules.WriteString("groups:\n- name: dashboard\n  rules:\n")
	for i, q := range dashboardQueries(t) {
		fmt.Fprintf(&rules, "  - {record: query%d, expr: %q}\n", i, q.expr)
	}
	for _, args := range [][]string{
		{"check", "rules", file(t, "dashboard.yml", rules.String())},
		{"check", "config", "../docs/prometheus/prometheus.yml"},
		{"test", "rules", "testdata/alerts_test.yml"},
	} {
		if out, err := exec.CommandContext(t.Context(), "promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", args, err, out)
		}
	}
}
