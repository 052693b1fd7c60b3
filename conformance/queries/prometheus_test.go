package queries

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
)

const distributed = `pipeline: scraped
options: {workers: 2, state_partitions: 4}
sources:
  sales: {topic: sales, schema: {city: string|null, n: int64|null}}
operators:
  totals: {from: sales, aggregate: {by: [city, n], compute: {rows: count()}}}
sinks:
  out: {from: totals, topic: scraped}
`

// scrape gives Prometheus the job that pipeline get prints, for two workers and a standby.
func (s *site) scrape(t *testing.T) {
	program, dir := install.Need(t, "prometheus"), t.TempDir()
	token := filepath.Join(dir, "millrace-token")
	must(t, os.WriteFile(token, []byte(strings.Repeat("0123456789abcdef", 4)+"\n"), 0o600))
	var consoles []string
	for i := range 3 {
		consoles = append(consoles, "127.0.0.1:"+rig.FreePort(t))
		s.Run(t, distributed, "--admin-listen", consoles[i], "--admin-token-file", token)
	}
	var said string
	rig.Until(t, func() (err error) {
		_, said, err = rig.Millrace(t, "pipeline", "get", "scraped", "--console", consoles[0], "--token-file", token)
		return err
	})
	_, job, found := strings.Cut(said, "scrape_configs:")
	if !found {
		t.Fatalf("pipeline get says: %s", said)
	}
	config, address := filepath.Join(dir, "prometheus.yml"), "127.0.0.1:"+rig.FreePort(t)
	job = strings.Replace(job, consoles[0], strings.Join(consoles, `", "`), 1)
	must(t, os.WriteFile(config, []byte("global: {scrape_interval: 1s}\nscrape_configs:"+job), 0o644))
	rig.Start(t, "Prometheus", func() *exec.Cmd {
		return exec.Command(program, "--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+address)
	})
	holds := fmt.Sprintf(`sum(up) == 3 and sum(scraped_totals_rows) == %d and count(count by (instance) (scraped_totals_rows)) == 2
and count(scraped_totals_rows{city='a, "b"'}) and count(scraped_totals_rows{city="東京", n="-1"}) and count(scraped_totals_rows{city="", n=""}) == 1`, saleCount)
	rig.Until(t, func() error {
		body, err := get(address + "/api/v1/query?query=" + url.QueryEscape(holds))
		if err == nil && !strings.Contains(body, `"value"`) {
			targets, _ := get(address + "/api/v1/targets")
			return fmt.Errorf("it is not true that %s; the targets: %s", holds, targets)
		}
		return err
	})
	if body, err := get(consoles[0] + "/metrics"); err != nil || strings.Contains(body, "scraped_totals_rows") || strings.Contains(body, "Lima") {
		t.Errorf("/metrics, which needs no login, fails or has rows: %v", err)
	}
}
