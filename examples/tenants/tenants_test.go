package main

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testprogram"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const program = "./tenants"

func TestMain(m *testing.M) {
	if os.Args[0] == program {
		main()
	}
	m.Run()
}

// site is a copy of the project, with a pager that records its calls.
type site struct {
	*testprogram.Site

	mu    sync.Mutex
	pages []string // their paths
}

func newSite(t *testing.T) *site {
	s := &site{Site: testprogram.New(t, program)}
	s.Must(os.CopyFS(filepath.Join(s.Dir, "pipelines"), os.DirFS("pipelines")))
	pager := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pages = append(s.pages, r.URL.Path)
	}))
	t.Cleanup(pager.Close)
	s.Env = append(s.Env, "PAGER_URL="+pager.URL)
	return s
}

func (s *site) paged() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.pages)
}

func TestReadme(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	parts := strings.Split(s.Read("README.md"), "```\n")
	s.Follow(parts[1])
	s.await(slices.Sorted(strings.Lines(parts[3])), "bill-ash:bills")
	s.await([]string{"account,used\n", "ann,1040\n"}, "SELECT account, used FROM quota.alerts")
}

func TestResultsEqualABatch(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	s, rng := newSite(t), rand.New(rand.NewPCG(testseed.Get(t), 0))
	prices := map[string]int{"ash": 3, "elm": 5, "oak": 2}
	// use sends some rows of each tenant. They lie within out_of_order of each other, so none is late.
	use := func(ago time.Duration, units map[string]int) {
		at := time.Now().Add(-ago).Truncate(time.Minute)
		for tenant := range prices {
			var rows strings.Builder
			for range 20 {
				fmt.Fprintf(&rows, `{"account": "a%d", "units": %d, "at": %d}`+"\n", rng.IntN(3), units[tenant], at.UnixMilli()+rng.Int64N(30_000))
			}
			s.Run("produce usage-" + tenant + " < " + s.write("rows.jsonl", rows.String()))
		}
	}
	setPrice := func(tenant string, cents int) {
		prices[tenant] = cents
		s.write("pipelines/"+tenant+".yaml", fmt.Sprintf("$use: lib/bill.yaml\n$with: {TENANT: %s, CENTS: %d}\n", tenant, cents))
	}
	s.Start("server --data log --sync os")
	s.Run("cluster wait --nodes 1 --max-wait 3m")
	for tenant := range prices {
		s.Run("topic create usage-" + tenant + " -p 1")
	}
	use(3*time.Hour, map[string]int{"ash": 60, "elm": 20, "oak": 1}) // too old to page for ash
	use(2*time.Hour, map[string]int{"ash": 1, "elm": 1, "oak": 20})
	worker := s.Start("run pipelines --data worker")
	s.Consume("quota-alerts", 1)

	s.Run("topic create usage-fir -p 1")
	setPrice("fir", 7)
	s.Must(worker.Process.Signal(syscall.SIGHUP))
	use(20*time.Minute, map[string]int{"ash": 1, "elm": 2, "oak": 3, "fir": 70})
	use(10*time.Minute, map[string]int{"ash": 2, "elm": 1, "oak": 1, "fir": 5})
	s.Consume("bills-fir", 1)

	s.Kill(worker)
	setPrice("ash", 4)    // only a rewind applies it to the earlier rows
	use(time.Minute, nil) // rows without units, which release the others
	worker = s.Start("run pipelines --data worker")
	testwait.Until(t, "all pipelines to run", func() bool { return strings.Count(s.Read(worker.LogFile), " as worker ") > len(prices) })
	testwait.Until(t, "a page", func() bool { return len(s.paged()) > 0 })
	alerts := len(s.Consume("quota-alerts", 2))
	pages := len(s.paged())
	s.Run("pipeline rewind bill-ash --to earliest --yes")
	s.Run("pipeline rewind quota --to earliest --yes")
	s.Consume("quota-alerts", 2*alerts)
	testwait.Until(t, "the recent page again", func() bool { return len(s.paged()) > pages })

	for tenant, cents := range prices {
		s.awaitBatch(fmt.Sprintf(`SELECT account, month, units, cents FROM "bill-%s".bills WHERE units > 0`, tenant),
			fmt.Sprintf(`SELECT account, date_trunc('month', at::timestamp) AS month, sum(units) AS units, greatest(sum(units) - 100, 0) * %d AS cents
				FROM "usage-%s" WHERE units > 0 GROUP BY 1, 2`, cents, tenant))
	}
	s.awaitBatch("SELECT tenant, month FROM quota.alerts",
		`SELECT substr(record_topic, 7) AS tenant, date_trunc('month', at::timestamp) AS month FROM "usage-*" GROUP BY 1, 2 HAVING sum(units) > 1000`)
	if got := slices.Compact(s.paged()); !slices.Equal(got, []string{"/tenants/fir"}) {
		t.Errorf("the pager got %q, want only the recent alert of fir", got)
	}
}

// write writes a file into the site, and returns its path.
func (s *site) write(name, text string) string {
	path := filepath.Join(s.Dir, name)
	s.Must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// query returns the sorted lines of a query's answer.
func (s *site) query(text string) ([]string, error) {
	printed, err := s.Printed("query", text, "-o", "csv")
	return slices.Sorted(strings.Lines(printed)), err
}

func (s *site) await(want []string, query string) {
	s.Helper()
	testwait.For(s, func() error {
		if got, err := s.query(query); err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("%s gives %q (%v), want %q", query, got, err, want)
		}
		return nil
	})
}

// awaitBatch waits until a query of results has the answer of a query of the input.
func (s *site) awaitBatch(results, input string) {
	s.Helper()
	want, err := s.query(input)
	if err != nil || len(want) < 3 {
		s.Fatalf("%s gives %q (%v)", input, want, err)
	}
	s.await(want, results)
}
