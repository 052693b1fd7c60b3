package ask_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/held"
)

const toDatabase = "or copy the rows to a database with a postgres sink"

// advised runs a query with the fixture's memory. It returns the advice for a limit, and the query's path.
func (f *fixture) advised(ctx context.Context, q ask.Query, maxRecords int64) (advice string, _ ask.Path, _ error) {
	env := ask.Env{Cluster: f.cluster, Memory: f.memory, TempDir: f.TempDir(), MaxRecords: maxRecords}
	env.Advise = func(a ask.Advice) { advice = a.With() }
	plan, err := ask.Topic(ctx, q, env)
	f.must(err)
	_, err = plan.Run(ctx, ask.NewWriter(new(strings.Builder), "csv", false, nil))
	return advice, plan.Path(), err
}

// checkPath fails unless a query succeeds on a path, and returns its advice.
func (f *fixture) checkPath(q ask.Query, want ask.Path) string {
	f.Helper()
	advice, path, err := f.advised(f.Context(), q, 0)
	if err != nil || path != want {
		f.Fatalf("%+v: took the path %q, want %q: %v", q, path, want, err)
	}
	return advice
}

func (f *fixture) checkAdvice(got, want string) {
	f.Helper()
	if !strings.HasSuffix(got, want) {
		f.Errorf("got the advice %q, want one that ends with %q", got, want)
	}
}

// outgrow writes a sink that does not fit in the fixture's memory.
func outgrow(f *fixture, kind string) *history {
	f.memory = held.NewStore(tinyMemory)
	h := newHistory(f, rand.New(rand.NewPCG(1, 1)), kind)
	for len(h.rows()) < 800 {
		h.advance(10)
	}
	return h
}

func where(condition string) ask.Query {
	return ask.Query{SQL: "SELECT sum(sold) FROM p.t WHERE " + condition}
}

// A query of a large sink timed out, and was told to query a pipeline's results, which it did.
func TestRemediesForWindowsThatDoNotFit(t *testing.T) {
	onLog(t, func(f *fixture) {
		h := outgrow(f, openWindows)
		advice := f.checkPath(where("sold > 0"), ask.Plain)
		f.checkAdvice(advice, " of them; begin WHERE with a short range of window_start, begin WHERE with a condition on customer or shop, "+
			"raise --query-memory, give the pipeline a sink with longer windows, "+toDatabase)

		fit, err := strconv.Atoi(regexp.MustCompile(`about (\d+)`).FindStringSubmatch(advice)[1])
		f.must(err)
		if fit < 100 || fit >= len(h.rows()) {
			f.Errorf("%d of %d rows are said to fit", fit, len(h.rows()))
		}
		f.checkPath(where(since(h.hour-fit/(customers*shops)).sql+" AND 20 / (sold + 1) > 0"), ask.RangeHeld)
		if advice := f.checkPath(where("customer = 'c1' AND 20 / (sold + 1) > 0"), ask.Filtered); !strings.Contains(advice, "a condition on shop,") {
			f.Errorf("got the advice %q", advice)
		}

		chart := ask.Query{Source: "p:t", Window: "1h", Skew: "unlimited"}
		f.checkAdvice(f.checkPath(chart, ask.Plain), "; shorten the range with from, begin where with a condition on customer or shop, "+
			"raise --query-memory, give the pipeline a sink with longer windows, "+toDatabase)
		chart.Where = `customer == "c1"`
		f.checkPath(chart, ask.Filtered)
		chart.From = hourText(h.hour)
		f.checkPath(chart, ask.RangeHeld)

		f.memory = held.NewStore(16 * tinyMemory)
		f.checkPath(where("sold > 0"), ask.AllHeld)
	})
}

func TestConditionOnTheKeyIsNoRemedyForTooManyRecords(t *testing.T) {
	onLog(t, func(f *fixture) {
		h := outgrow(f, openWindows)
		_, _, err := f.advised(f.Context(), where("sold > 0"), 500)
		f.checkAdvice(fmt.Sprint(err), " of them; begin WHERE with a short range of window_start, raise --query-memory, "+
			"give the pipeline a sink with longer windows, copy the rows to a database with a postgres sink, or use millrace query")
		_, _, err = f.advised(f.Context(), where(since(h.hour).sql), 500)
		f.must(err)
	})
}

func TestRemediesForOtherInputs(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "a="+strings.Repeat("x", 700_000), "b="+strings.Repeat("x", 700_000))
		f.checkAdvice(f.checkPath(ask.Query{Source: "p:t"}, ask.Plain), "; begin where with a condition on k, raise --query-memory, "+toDatabase)
		f.checkAdvice(f.checkPath(ofKeyA, ask.Filtered), "; read one key with millrace pipeline get p t KEY, raise --query-memory, "+toDatabase)

		const toSink = "aggregate the topic in a pipeline and query its sink"
		f.checkAdvice(f.checkPath(ask.Query{Source: "t"}, ask.Plain), "begin where with a condition on record_key, or "+toSink)
		if advice := f.checkPath(ask.Query{Source: "t", Where: `record_key == "a"`}, ask.Filtered); advice != toSink {
			f.Errorf("got the advice %q", advice)
		}
		f.checkAdvice(f.checkPath(ask.Query{Source: "t", Records: true}, ask.Plain), "shorten the range with from, or "+toSink)
	})
}

func TestLoadThatIsCutShortAsksToContinue(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "a="+strings.Repeat("x", 10_000))
		ctx, cancel := context.WithCancel(f.Context())
		f.cluster.after = func(kmsg.Request, kmsg.Response) {
			if f.cluster.fetched.Load() > 10_000 {
				cancel()
			}
		}
		advice, _, _ := f.advised(ctx, ofKeyA, 0)
		f.checkAdvice(advice, "the rows of p:t were still being loaded; ask again to continue the load")
		f.cluster.after = nil
		f.checkPath(ofKeyA, ask.AllHeld)
	})
}
