package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// tieredNode is a server that uploads and evicts at once.
type tieredNode struct {
	*background
	addr, admin string
}

func startTiered(t *testing.T, data string, flags ...string) tieredNode {
	t.Helper()
	n := tieredNode{addr: ownAddress(t), admin: ownAddress(t)}
	n.background = start(t, append([]string{"server", "--data", data, "--listen", n.addr, "--admin-listen", n.admin,
		"--config", "log.retention.check.interval.ms=50"}, flags...)...)
	n.until(t, "listening on")
	return n
}

func (n tieredNode) args(command string) []string {
	return append(strings.Fields(command), "-b", n.addr)
}

func (n tieredNode) untilMetric(t *testing.T, prefix string) (metrics string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !strings.Contains(metrics, "\n"+prefix); time.Sleep(20 * time.Millisecond) {
		if _, metrics = get(t, n.admin, "/metrics", ""); time.Now().After(deadline) {
			t.Fatalf("no %s in\n%s", prefix, metrics)
		}
	}
	return metrics
}

// createClicks creates a topic whose one record is only in the tier.
func (n tieredNode) createClicks(t *testing.T) {
	t.Helper()
	n.untilMetric(t, "millrace_tier_up 1")
	millrace(t, "", n.args("topic create clicks --partitions 1 -c remote.storage.enable=true -c local.retention.ms=1")...).want(t, 0)
	millrace(t, "first\n", n.args("produce clicks")...).want(t, 0)
	untilOutput(t, `"local_start": 1`, n.args("topic describe clicks -o json")...)
}

func TestOutageOfTheTier(t *testing.T) {
	t.Parallel()
	data, store := t.TempDir(), t.TempDir()
	n := startTiered(t, data, "--tier", store)
	n.createClicks(t)
	millrace(t, "", n.args("topic describe clicks")...).want(t, 0, "TIERED", "UPLOAD LAG")
	millrace(t, "", n.args("consume clicks")...).want(t, 0, "first")
	n.stop(t)

	n = startTiered(t, data, "--tier", t.TempDir())
	untilOutput(t, "does not hold the tier", n.args("cluster info")...)
	n.stop(t)

	n = startTiered(t, data)
	untilOutput(t, "started without --tier", n.args("cluster info")...)
	n.untilMetric(t, "millrace_tier_up 0")
	millrace(t, "", n.args("cluster wait --max-wait 1m")...).want(t, 0)
	n.untilMetric(t, "millrace_ready 1")
	if status, body := get(t, n.admin, "/readyz", ""); status != http.StatusOK {
		t.Errorf("/readyz: %d %s", status, body)
	}

	reader := start(t, n.args("consume clicks")...)
	reader.until(t, "cannot read from its disk or tier")
	reader.stop(t)

	// The last remedy for a disk that fills needs no store.
	millrace(t, "second\n", n.args("produce clicks")...).want(t, 0)
	millrace(t, "", n.args("topic trim clicks:0 --before 2")...).want(t, 0)
	n.untilMetric(t, `millrace_partition_size_bytes{partition="0",topic="clicks"} 0`)
}

func TestLogVerifyWithTier(t *testing.T) {
	t.Parallel()
	data, store := t.TempDir(), t.TempDir()
	n := startTiered(t, data, "--tier", store)
	n.createClicks(t)
	n.stop(t)
	millrace(t, "", "log", "verify", data, "--tier", store).want(t, 0, "0 damaged places")
	millrace(t, "", "log", "verify", data, "--tier", t.TempDir()).want(t, 1, "does not hold the tier")

	objects, err := filepath.Glob(filepath.Join(store, "*", "*-*", "0", "*"))
	if err != nil || len(objects) != 1 {
		t.Fatal(objects, err)
	}
	const remedy = "topic trim clicks:0 --before 1"
	if err := os.Truncate(objects[0], 80); err != nil {
		t.Fatal(err)
	}
	millrace(t, "", "log", "verify", data, "--tier", store).want(t, 1, filepath.Base(objects[0]), "cannot be read", remedy)
	if err := os.Remove(objects[0]); err != nil {
		t.Fatal(err)
	}
	millrace(t, "", "log", "verify", data, "--tier", store).want(t, 1, "is missing", remedy)
	millrace(t, "", "log", "verify", data).want(t, 0)

	n = startTiered(t, data, "--tier", store)
	untilOutput(t, remedy, n.args("cluster info")...)
	n.untilMetric(t, "millrace_tier_faults 1")
	millrace(t, "", n.args(remedy)...).want(t, 0)
	untilOutput(t, "problems    none", n.args("cluster info")...)
}

func TestBadTierFlags(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{
		"--tier=":                              "--tier is empty",
		"--tier gs://history":                  "must be s3://BUCKET/PATH or a directory",
		"--tier s3://key:hunter2@history/prod": "must be s3://BUCKET/PATH or a directory",
		"--tier s3://history/a/../b":           "must name a folder",
		"--tier-credentials none":              "needs --tier s3://",
	} {
		o := millrace(t, "", append([]string{"log", "verify", t.TempDir()}, strings.Fields(flags)...)...)
		if o.want(t, 2, want); strings.Contains(o.stderr, "hunter2") {
			t.Errorf("the message has the secret: %s", o.stderr)
		}
	}
	millrace(t, "", "run", file(t, "p.yaml", meteredPipeline), "--tier", t.TempDir()).want(t, 2, "--tier needs --data")
}
