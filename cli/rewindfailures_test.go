package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// lookupTotals is a finished pipeline that has summed three rows behind a lookup.
type lookupTotals struct {
	*testing.T
	pipeline, input, data string
	answers               atomic.Pointer[map[string]int] // the status by path; 200 if it has none
}

const deadLetters = ", dead: {from: errors, topic: dead}"

var (
	allDown   = map[string]int{"/a": 503, "/b": 503, "/c": 503}
	allDenied = map[string]int{"/a": 400, "/b": 400, "/c": 400}
	bDown     = map[string]int{"/b": 503}
	bRejected = map[string]int{"/b": 400}
)

func newLookupTotals(t *testing.T, errorSink string, answers map[string]int) *lookupTotals {
	t.Parallel()
	p := &lookupTotals{T: t, data: t.TempDir(), input: file(t, "in.csv", "k,v\na,1\nb,10\nc,100\n")}
	p.answer(answers)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status := (*p.answers.Load())[r.URL.Path]; status != 0 {
			w.WriteHeader(status)
		}
		fmt.Fprint(w, `{"plan":"gold"}`)
	}))
	t.Cleanup(service.Close)
	policy := "drop"
	if errorSink != "" {
		policy = "route"
	}
	p.pipeline = file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources: {s: {file: %q, format: csv, schema: {k: string, v: int64}}}
operators:
  asked: {from: s, lookup: {url: "%s/{k}", schema: {plan: string}, on_outage: error, retry_for: 0s}, on_error: %s}
  t: {from: asked, aggregate: {compute: {total: sum(v)}}}
sinks: {o: {from: t, stdout: {}, format: json}%s}
`, filepath.ToSlash(p.input), service.URL, policy, errorSink))
	p.run().want(t, exitOK)
	return p
}

func (p *lookupTotals) answer(statuses map[string]int) { p.answers.Store(&statuses) }

// edited returns the pipeline with a changed file.
func (p *lookupTotals) edited(old, now string) *lookupTotals {
	text, err := os.ReadFile(p.pipeline)
	if err != nil {
		p.Fatal(err)
	}
	return &lookupTotals{T: p.T, data: p.data, pipeline: file(p.T, "p.yaml", strings.Replace(string(text), old, now, 1))}
}

func (p *lookupTotals) run(flags ...string) outcome {
	return millrace(p.T, "", append([]string{"run", p.pipeline, "--data", p.data, "--listen", "none"}, flags...)...)
}

func (p *lookupTotals) command(name string, flags ...string) outcome {
	return millrace(p.T, "", append([]string{"pipeline", name, p.pipeline, "--data", p.data, "--yes"}, flags...)...)
}

func (p *lookupTotals) rewind(flags ...string) outcome {
	return p.command("rewind", append(flags, "--to", "-1s")...)
}

// wantTotal adds 1000 to the total, and expects that result.
func (p *lookupTotals) wantTotal(total int) {
	p.Helper()
	p.answer(nil)
	text, err := os.ReadFile(p.input)
	if err == nil {
		err = os.WriteFile(p.input, append(text, "z,1000\n"...), 0o644)
	}
	if err != nil {
		p.Fatal(err)
	}
	o := p.run()
	if o.want(p.T, exitOK); !strings.HasSuffix(o.stdout, fmt.Sprintf("\"total\":%d}\n", total)) {
		p.Fatalf("want the total %d at last:\n%s", total, o.stdout)
	}
}

// A rewind or rebuild during an outage ended with 0, and every total was gone.
func TestAServiceThatFailsRowsAnewLeavesTheState(t *testing.T) {
	for name, test := range map[string]struct {
		errorSink string
		answers   map[string]int
		want      string
	}{
		"an outage":                    {deadLetters, allDown, "3 rows have failed without a dead letter"},
		"a new rejection":              {deadLetters, bRejected, "1 row has failed without a dead letter"},
		"an outage without letters":    {"", bDown, "1 row has failed"},
		"another service that rejects": {"", allDenied, "3 rows have failed"},
	} {
		t.Run(name, func(t *testing.T) {
			slowUnless(t, name == "an outage")
			p := newLookupTotals(t, test.errorSink, nil)
			p.answer(test.answers)
			p.rewind().want(t, 1, "asked again", "operator asked: "+test.want, "the old state stays", "--accept-gap")
			edited := p.edited("sum(v)", "sum(v * 2)")
			edited.run("--rebuild-state", "all", "--drop-state", "o").want(t, 1, "operator asked: "+test.want, "--accept-gap")
			p.wantTotal(1111)
			p.answer(test.answers)
			edited.run("--rebuild-state", "all", "--drop-state", "o", "--accept-gap").want(t, exitOK, "operator asked lost")
		})
	}
}

func TestAcceptedFailuresAreNamedAndCanBeMadeUpFor(t *testing.T) {
	testseed.Slow(t)
	p := newLookupTotals(t, deadLetters, nil)
	p.answer(bDown)
	p.rewind("--accept-gap").want(t, exitOK, "operator asked lost 1 row", "rewind p --to -1s")
	addr, node := server(t, p.data)
	millrace(t, "", "pipeline", "status", "p", "-b", addr).want(t, exitOK, "while the state was rebuilt")
	node.stop(t)
	p.wantTotal(1101)
	p.rewind().want(t, exitOK)
	p.wantTotal(2111)
}

func TestRowsThatAlwaysFailedAllowARewind(t *testing.T) {
	testseed.Slow(t)
	t.Run("with letters", func(t *testing.T) {
		p := newLookupTotals(t, deadLetters, bDown)
		p.rewind().want(t, exitOK, "1 row has failed again", "replay-errors p")
		p.command("replay-errors").want(t, exitOK, "1 record will be reprocessed")
		p.wantTotal(1111)
		p.answer(bDown) // the letter is used up
		p.rewind().want(t, 1, "1 row has failed without a dead letter")
	})
	t.Run("without", func(t *testing.T) {
		p := newLookupTotals(t, "", bRejected)
		p.rewind().want(t, exitOK, "operator asked lost 1 row", "perhaps not for the first time")
		p.wantTotal(1101)
	})
}

// The service was mended, a rewind took the row into the state, and its letter added it again, since the file was the same.
func TestALetterDoesNotRepeatWhatARewindHasCounted(t *testing.T) {
	p := newLookupTotals(t, deadLetters, bRejected)
	p.answer(nil)
	p.rewind().want(t, exitOK)
	p.command("replay-errors").want(t, exitOK, "was rebuilt since")
	p.wantTotal(1111)
}

// The command said that an unchanged file was another version, and advised deploying it.
func TestRewindNamesTheVariablesOfAnotherVersion(t *testing.T) {
	data := t.TempDir()
	path := file(t, "p.yaml", "pipeline: p\nsources: {s: {file: "+file(t, "in.csv", "n\n1\n")+", format: csv, schema: {n: int64}}}\n"+
		"operators: {t: {from: s, aggregate: {compute: {total: 'sum(n * ${FACTOR})'}}}}\nsinks: {o: {from: t, topic: out}}\n")
	rewind := []string{"pipeline", "rewind", "p", "--to", "earliest", "--data", data, "--yes"}
	t.Setenv("FACTOR", "2")
	millrace(t, "", "run", path, "--data", data, "--listen", "none").want(t, exitOK)
	t.Setenv("FACTOR", "3")
	millrace(t, "", rewind...).want(t, 1, "give its variables (FACTOR) the values")
	t.Setenv("FACTOR", "2")
	millrace(t, "", rewind...).want(t, exitOK)
}

// A rewind to earliest replays no row, so it passed during an outage, and the next run deleted every total.
func TestARewindToEarliestTriesTheService(t *testing.T) {
	for name, test := range map[string]struct {
		errorSink, policy string
		answers           map[string]int
	}{
		"drop":      {"", "drop", bDown},
		"route":     {deadLetters, "route", allDown},
		"fail":      {"", "fail", allDown},
		"rejection": {"", "drop", allDenied},
	} {
		t.Run(name, func(t *testing.T) {
			slowUnless(t, name == "route")
			p := newLookupTotals(t, test.errorSink, nil)
			edited := p.edited("on_error: drop", "on_error: "+test.policy)
			edited.run().want(t, exitOK)
			p.answer(test.answers)
			edited.command("rewind", "--to", "earliest").want(t, 1, "service of operator asked fails rows", "the old state stays", "--accept-gap")
			edited.edited("sum(v)", "sum(v * 2)").run("--rebuild-state", "all", "--drop-state", "o").want(t, 1, "asked")
			p.wantTotal(1111)
			p.command("rewind", "--to", "earliest").want(t, exitOK, "tries it first")
			p.wantTotal(2111)
			p.answer(test.answers)
			p.command("rewind", "--to", "earliest", "--accept-gap").want(t, exitOK)
		})
	}
}

func TestALookupThatWaitsAllowsARewindInAnOutage(t *testing.T) {
	p := newLookupTotals(t, "", nil)
	p.answer(allDown)
	p.edited("on_outage: error", "on_outage: wait").command("rewind", "--to", "earliest").want(t, exitOK, "could not try")
	p.wantTotal(1111)
}

// The workers keep their totals in memory, and must not write an ended loss again.
func TestARewindUnderAWorkerWaitsForTheServiceAndEndsTheLoss(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	var down atomic.Bool
	var calls atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if calls.Add(1); down.Load() && (r.URL.Path == "/1" || r.URL.Path == "/2") { // with more, the worker would pause its calls
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, `{"plan":"gold"}`)
	}))
	t.Cleanup(service.Close)
	addr, _ := server(t, t.TempDir())
	millrace(t, "", "topic", "create", "in", "--partitions", "1", "-b", addr).want(t, exitOK)
	rows := "junk\n"
	for i := range 200 {
		rows += fmt.Sprintf("{\"k\":%d}\n", i)
	}
	millrace(t, rows, "produce", "in", "-b", addr).want(t, exitOK)
	path := file(t, "p.yaml", `pipeline: p
on_error: drop
sources: {s: {topic: in, schema: {k: int64}}}
operators:
  asked: {from: s, lookup: {url: "`+service.URL+`/{k}", schema: {plan: string}, on_outage: error, retry_for: 0s}}
  t: {from: asked, aggregate: {compute: {n: count()}}}
sinks: {o: {from: t, topic: out}}
`)
	status := []string{"pipeline", "status", "p", "-b", addr}
	rewind := []string{"pipeline", "rewind", path, "--to", "earliest", "--yes", "-b", addr}
	down.Store(true)
	w := start(t, "run", path, "-b", addr, "--data", t.TempDir(), "--admin-listen", "none")
	untilOutput(t, "asked lost 2 rows", status...)
	before := calls.Load()
	millrace(t, "", rewind...).want(t, 1, "503", "the old state stays")
	if tried := calls.Load() - before; tried > 50 {
		t.Errorf("the rewind calls the service %d times", tried)
	}
	millrace(t, "", status...).want(t, exitOK, "asked lost 2 rows")
	down.Store(false)
	millrace(t, "", rewind...).want(t, exitOK)
	untilOutput(t, "source s lost", status...)
	w.stop(t)
	o := millrace(t, "", status...)
	if o.want(t, exitOK, "source s lost 1 row:"); strings.Contains(o.stdout, "asked lost") {
		t.Errorf("the status is:\n%s", o.stdout)
	}
}

func TestARewindTriesAServiceBehindAFilter(t *testing.T) {
	testseed.Slow(t)
	p := newLookupTotals(t, "", nil)
	if err := os.WriteFile(p.input, []byte("k,v\n"+strings.Repeat("a,0\n", 500)+"b,1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	filtered := p.edited("asked: {from: s,", "few: {from: s, filter: v > 0}\n  asked: {from: few,")
	filtered.data = t.TempDir()
	filtered.run().want(t, exitOK)
	p.answer(allDown)
	filtered.command("rewind", "--to", "earliest").want(t, 1, "the old state stays")
	filtered.edited("v > 0", "v > 1").command("rewind", "--to", "earliest").want(t, exitOK, "none of the first rows reaches it")
}
