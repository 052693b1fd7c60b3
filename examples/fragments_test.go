package examples

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
)

// TestDocsPipelines lints every block of YAML on every page.
func TestDocsPipelines(t *testing.T) {
	catalog := dsl.Catalog{Getenv: func(string) (string, bool) { return "", false }}
	whole := regexp.MustCompile(`(?m)^pipeline:`)
	pages, _ := markdown(t)
	n := 0
	for name, page := range pages {
		if name == "docs/guide/tutorial.md" {
			continue // TestTutorial runs its blocks, with the edits between them
		}
		if name == "docs/guide/recipes.md" {
			continue // the engine's TestRecipes runs its blocks, each after the first
		}
		if name == "docs/guide/sharing.md" {
			continue // TestDocsSharing makes a folder of its blocks
		}
		previous := ""
		for _, block := range fenced.FindAllStringSubmatch(page, -1) {
			label, text := block[1], block[2]
			if label != "yaml" && label != "yml" && (label != "" || !whole.MatchString(text)) {
				continue
			}
			// The first pipelines that people see must not even draw a warning.
			exemplary := previous == "" && (name == "README.md" || name == "docs/guide/pipelines.md")
			if whole.MatchString(text) {
				previous = text
			} else {
				text = complete(text, previous)
			}
			if g, err := dsl.Parse(name, []byte(text), catalog); err != nil {
				t.Errorf("%v\n%s", err, text)
			} else if warnings := dsl.Lint(g); exemplary && len(warnings) > 0 {
				t.Errorf("%v\n%s", warnings, text)
			}
			n++
		}
	}
	if n < 25 {
		t.Errorf("only %d pipelines were found", n)
	}
}

const (
	clickColumns = "schema: {ad: string, user: string, kind: string, price: int64|null, spend: float64, at: timestamp}, event_time: {field: at, out_of_order: 0s}"
	saleColumns  = "schema: {shop: string, city: string, price: float64, quantity: int64, amount: float64, items: [{sku: string}], " +
		"trace: string, agent: string, sold_at: timestamp}, event_time: {field: sold_at, out_of_order: 0s, on_silence: wait}"
)

// sampleSources has the schema of each name that a fragment reads.
var sampleSources = map[string]string{
	"clicks": clickColumns, "paid": clickColumns, "spend": clickColumns, "per_minute": clickColumns,
	"sales": saleColumns, "lines": saleColumns, "priced": saleColumns, "totals": saleColumns,
	"per_ad":   "schema: {ad: string, window_start: timestamp, window_end: timestamp, n: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}",
	"slim":     "schema: {at: timestamp, city: string}",
	"readings": "schema: {device: string, status: string}",
	"orders":   "schema: {id: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}",
	"payments": "schema: {order_id: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}",
	"users":    "schema: {id: string, name: string}, table: {key: id}, event_time: {idle: 1s}",
	"guests":   "schema: {id: string, name: string}, table: {key: id}",
	"carts":    "schema: {cart: int64, user: string}, table: {key: cart}",
}

// complete makes a pipeline of a fragment. One node joins the sample sources, and replaces the one of its name.
// Anything else is taken for top-level keys of the previous pipeline.
func complete(fragment, previous string) string {
	if strings.HasPrefix(fragment, "charts:") { // they replace those at its end
		rest, _, _ := strings.Cut(previous, "\ncharts:")
		return rest + "\n" + fragment
	}
	var nodes map[string]map[string]any
	if yaml.Unmarshal([]byte(fragment), &nodes) != nil || len(nodes) != 1 || nodes["options"] != nil || nodes["on_error"] != nil {
		return previous + fragment
	}
	name := slices.Collect(maps.Keys(nodes))[0]
	sections := map[string]string{"sinks": "  sample: {from: totals, topic: out}\n"}
	for _, source := range slices.Sorted(maps.Keys(sampleSources)) {
		if source != name {
			sections["sources"] += "  " + source + ": {topic: " + source + ", " + sampleSources[source] + "}\n"
		}
	}
	section := "operators"
	if _, ok := nodes[name]["from"]; !ok && nodes[name]["sql"] == nil {
		section = "sources"
	} else if slices.ContainsFunc(connectors.Default.Sinks(), func(s *connectors.SinkSpec) bool { _, ok := nodes[name][s.Name]; return ok }) {
		section = "sinks"
	}
	for line := range strings.Lines(fragment) {
		sections[section] += "  " + line
	}
	text := "pipeline: fragment\n"
	for _, section := range slices.Sorted(maps.Keys(sections)) {
		text += section + ":\n" + sections[section]
	}
	return text
}
