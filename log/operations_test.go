package log

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/log/internal/metrics"
)

const metricsPage = "../docs/reference/metrics.md"

// metricsTable is the table of all metrics, for docs/reference/metrics.md.
func metricsTable(t *testing.T) string {
	var b strings.Builder
	b.WriteString("| metric | what it is |\n|---|---|\n")
	all := slices.Clone(families)
	slices.SortStableFunc(all, func(x, y *metrics.Family) int { return strings.Compare(x.Name, y.Name) })
	for _, f := range all {
		name := strings.TrimSuffix(f.Name+"{"+strings.Join(f.Labels, ",")+"}", "{}")
		switch kind := fmt.Sprint(f.Kind); {
		case kind == "histogram":
			fmt.Fprintf(&b, "| `%s` | Histogram. %s |\n", name, f.Help)
		case (kind == "counter") == strings.HasSuffix(f.Name, "_total"):
			fmt.Fprintf(&b, "| `%s` | %s |\n", name, f.Help)
		default:
			t.Errorf("%s is a %s, but the page says that counters end in _total", f.Name, kind)
		}
	}
	return b.String()
}

// TestOperationsPage holds the table in docs/reference/metrics.md true to the collector.
func TestOperationsPage(t *testing.T) {
	page, err := os.ReadFile(metricsPage)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, ok := strings.Cut(string(page), "<!-- metrics")
	head, rest, ok2 := strings.Cut(rest, "-->\n")
	_, after, ok3 := strings.Cut(rest, "<!-- end of metrics -->")
	if !ok || !ok2 || !ok3 {
		t.Fatalf("%s has lost the marks around its table", metricsPage)
	}
	want := before + "<!-- metrics" + head + "-->\n" + metricsTable(t) + "<!-- end of metrics -->" + after
	if *updateMetrics {
		if err := os.WriteFile(metricsPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Errorf("the table in %s is not current: go test ./log -run TestOperationsPage -update-metrics", metricsPage)
	}
}

// TestMetricsThatAreNamedExist looks for every metric that the page and the rules name.
func TestMetricsThatAreNamedExist(t *testing.T) {
	known := map[string]bool{"millrace_build_info": true} // of the command line
	for _, f := range families {
		known[f.Name] = true
	}
	name := regexp.MustCompile(`\b(?:millrace|kafka)_[a-z_]+[a-z]`)
	check := func(where, text string) {
		t.Helper()
		for _, n := range name.FindAllString(text, -1) {
			if strings.HasPrefix(n, "millrace_pipeline_") {
				continue // package cli serves and checks these
			}
			if n != "kafka_exporter" && !known[n] && !known[strings.TrimSuffix(n, "_bucket")] {
				t.Errorf("%s names %s, which there is not", where, n)
			}
		}
	}
	for _, path := range []string{metricsPage, settingsPage, "../docs/guide/monitoring.md"} {
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		check(path, string(page))
	}
	var rules struct {
		Groups []struct {
			Name  string
			Rules []struct {
				Alert, Expr string
				For         string
				Annotations map[string]string
			}
		}
	}
	read(t, "../docs/prometheus/alerts.yml", &rules)
	count := 0
	for _, g := range rules.Groups {
		for _, r := range g.Rules {
			count++
			if r.Alert == "" || !name.MatchString(r.Expr) || r.Annotations["summary"] == "" {
				t.Errorf("rule %+v", r)
			}
			check("rule "+r.Alert, r.Expr)
		}
	}
	if count < 5 {
		t.Errorf("%d rules", count)
	}
	var config struct {
		RuleFiles     []string `yaml:"rule_files"`
		ScrapeConfigs []any    `yaml:"scrape_configs"`
		Global        map[string]string
	}
	read(t, "../docs/prometheus/prometheus.yml", &config)
	if len(config.ScrapeConfigs) == 0 || !slices.Equal(config.RuleFiles, []string{"alerts.yml"}) {
		t.Errorf("%+v", config)
	}
}

// read decodes a YAML file strictly.
func read(t *testing.T, name string, into any) {
	t.Helper()
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	d := yaml.NewDecoder(f)
	d.KnownFields(true)
	if err := d.Decode(into); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}
