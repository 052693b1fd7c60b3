package dsl_test

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/spec"
)

// parseOperator parses a pipeline with one operator, which can read a stream or a table.
func parseOperator(operator string) (*dsl.Graph, error) {
	return dsl.Parse("t.yaml", []byte(`pipeline: p
sources:
  clicks: {topic: clicks, schema: {n: int64, text: string, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  orders: {topic: orders, schema: {id: int64, at: timestamp}, table: id}
operators:
  it: {`+operator+`}
sinks:
  out: {from: it, topic: out}
`), catalog)
}

// The hint for a window over a table proposed a line that was not valid YAML.
func TestTableWindowHintWorks(t *testing.T) {
	_, err := parseOperator("from: orders, aggregate: {window: {tumbling: 1d}, compute: {n: count()}}")
	var errs spec.Errors
	if !errors.As(err, &errs) {
		t.Fatal(err)
	}
	_, proposed, _ := strings.Cut(errs[0].Hint, "for instance ")
	if _, err := parseOperator("from: orders, " + proposed); err != nil {
		t.Errorf("%s: %v", proposed, err)
	}
}

// Jobs on rows without a time were told to give the source an event time, but not that it can be the time of arrival.
func TestHintsOfferTheTimeOfArrival(t *testing.T) {
	parse := func(operator, eventTime string) string {
		g, err := dsl.Parse("t.yaml", []byte(`pipeline: p
sources:
  hits: {topic: hits, schema: {n: int64, page: string}, `+eventTime+`}
  others: {topic: others, schema: {n: int64, page: string}, event_time: {arrival: true, field: arrived}}
  pages: {topic: pages, record: {id: key}, schema: {title: string}, table: id, event_time: {idle: 1s}}
operators:
  it: {`+operator+`}
sinks:
  out: {from: it, topic: out}
`), catalog)
		if err == nil {
			err = slices.DeleteFunc(dsl.Lint(g), func(e *spec.Error) bool {
				return e.Rule != "state-unbounded" || !strings.Contains(e.Hint, "event_time")
			})
		}
		return err.Error()
	}
	for _, operator := range []string{
		"from: hits, aggregate: {window: {tumbling: 1s}, compute: {n: count()}}",
		"from: hits, aggregate: {by: page, compute: {n: last(n)}}",
		"from: hits, aggregate: {by: page, expire: 1h, compute: {n: count()}}",
		"from: hits, aggregate: {window: {tumbling: 1s}, fill: {with: zero, for: 1h}, compute: {n: count()}}",
		"from: hits, dedup: {by: page, within: 1h}",
		"from: hits, top: {rows: 1, order: n, window: {tumbling: 1s}}",
		"from: {left: hits, right: others}, join: {on: page, within: 1s, prefix: right_}",
		`sql: "SELECT window_start, count(*) AS n FROM tumble(hits, TIME, INTERVAL '1 second') GROUP BY 1"`,
		`sql: "SELECT lag(n) OVER (PARTITION BY page ORDER BY TIME) AS before FROM hits"`,
		`sql: "SELECT title FROM hits JOIN pages FOR SYSTEM_TIME AS OF hits.ORDER ON id = page"`,
		`sql: "SELECT lag(n) OVER (PARTITION BY page ORDER BY hits.ORDER) AS before FROM hits"`,
		"from: hits, match: {by: page, within: 1s, steps: {a: n == 1, b: n == 2}, compute: {n: b.n}}",
		`sql: "SELECT hits.n FROM hits JOIN others o ON o.page = hits.page AND o.arrived BETWEEN hits.TIME AND hits.TIME + INTERVAL '1 second'"`,
		`sql: "SELECT page, TIME AS at FROM hits"`,
		`sql: "SELECT page FROM (SELECT *, row_number() OVER (PARTITION BY page ORDER BY TIME) AS r FROM hits) WHERE r = 1"`,
	} {
		tried := strings.NewReplacer("hits.TIME", "proctime()", " TIME", " proctime()", ".ORDER", ".n").Replace(operator)
		advice := regexp.MustCompile(`event_time: \{arrival: true, field: (\w+)\}`).FindStringSubmatch(parse(tried, ""))
		if advice == nil {
			t.Errorf("%s: no advice in %q", tried, parse(tried, ""))
			continue
		}
		mended := strings.NewReplacer(".TIME", "."+advice[1], " TIME", " "+advice[1], ".ORDER", "."+advice[1]).Replace(operator)
		if refusal := parse(mended, advice[0]); refusal != "" {
			t.Errorf("%s with %s: %s", mended, advice[0], refusal)
		}
	}
}

func TestTimeColumnNeedsANewName(t *testing.T) {
	for _, eventTime := range []string{"{arrival: true, field: at}", "{arrival: true, field: user}", "{expr: at, field: k}"} {
		_, err := dsl.Parse("t.yaml", []byte(`pipeline: p
sources: {in: {topic: in, schema: {at: timestamp, user: {id: int64}}, record: {k: key}, event_time: `+eventTime+`}}
sinks: {out: {from: in, topic: out}}`), catalog)
		if err == nil || !strings.Contains(err.Error(), "field names a new one") {
			t.Errorf("%s: got %v", eventTime, err)
		}
	}
}

func TestHintsOfVerbs(t *testing.T) {
	for verb, want := range map[string]string{
		"aggregate: {compute: {p: p95(text)}}":             "convert it with float(...)",
		"aggregate: {compute: {p: p80(n)}}":                "write 'percentile(x, 80)'",
		"aggregate: {compute: {p: p999(n)}}":               "write 'percentile(x, 99.9)'",
		"aggregate: {compute: {p: 'percentile(n, 0.95)'}}": "did you mean 95? [percent]",
		"top: {rows: 1, order: n, window: {session: 1h}}":  "tumbling",
	} {
		g, err := parseOperator("from: clicks, " + verb)
		if err == nil {
			err = dsl.Lint(g)
		}
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", verb, err, want)
		}
	}
}
