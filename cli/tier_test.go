package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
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
	testwait.For(t, func() error {
		_, metrics = get(t, n.admin, "/metrics", "")
		return holdsAll(metrics, "\n"+prefix)
	})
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
	testseed.Slow(t)
	t.Parallel()
	data, store := t.TempDir(), t.TempDir()
	n := startTiered(t, data, "--tier", store)
	n.createClicks(t)
	millrace(t, "", n.args("topic describe clicks")...).want(t, 0, "TIERED", "UPLOAD LAG")
	millrace(t, "", n.args("consume clicks")...).want(t, 0, "first")
	millrace(t, "", n.args("cluster info")...).want(t, 0, store+", ready on 1 of 1 node")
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

	const cause = "cannot read from its disk or tier"
	for _, command := range []string{"consume clicks", "consume clicks --from -1h", "query clicks --follow"} {
		reader := start(t, n.args(command)...)
		reader.until(t, cause)
		reader.stop(t)
	}
	millrace(t, "", n.args("query clicks")...).want(t, 1, "clicks is unavailable", cause)
	millrace(t, "", n.args("group seek readers --topic clicks --to -1h")...).want(t, 1, cause)

	// The last remedy for a disk that fills needs no store.
	millrace(t, "second\n", n.args("produce clicks")...).want(t, 0)
	millrace(t, "", n.args("topic trim clicks:0 --before 2")...).want(t, 0)
	n.untilMetric(t, `millrace_partition_size_bytes{partition="0",topic="clicks"} 0`)
}

func TestRewindOfAStoppedNodeNeedsItsTier(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	data, store := t.TempDir(), t.TempDir()
	n := startTiered(t, data, "--tier", store)
	n.createClicks(t)
	pipeline := file(t, "p.yaml", `pipeline: copy
sources:
  in: {topic: clicks, format: lines}
sinks:
  out: {from: in, topic: out}
`)
	worker := start(t, append(n.args("run --admin-listen none"), pipeline)...)
	untilOutput(t, "first", n.args("consume out")...)
	worker.stop(t)
	n.stop(t)

	rewind := []string{"pipeline", "rewind", pipeline, "--to", "-1h", "--yes", "--data", data}
	millrace(t, "", rewind...).want(t, 1, "add the --tier")
	millrace(t, "", append(rewind, "--tier", store)...).want(t, 0, "is rewound")
}

// These are the steps of the guide.
func TestReplacingALostTier(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	data, store := t.TempDir(), t.TempDir()
	n := startTiered(t, data, "--tier", t.TempDir())
	n.createClicks(t)
	n.stop(t)

	n = startTiered(t, data, "--tier", store)
	millrace(t, "second\n", n.args("produce clicks")...).want(t, 0)

	named := func(advice string) string {
		untilOutput(t, advice, n.args("cluster info")...)
		_, rest, _ := strings.Cut(millrace(t, "", n.args("cluster info")...).stdout, advice)
		path, _, _ := strings.Cut(rest, "\n")
		return path
	}
	if err := os.Mkdir(named("create the folder "), 0o700); err != nil {
		t.Fatal(err)
	}
	untilOutput(t, "millrace cluster claim-tier", n.args("cluster info")...)
	millrace(t, "", n.args("cluster claim-tier --yes")...).want(t, 0, "this cluster owns "+store)
	untilOutput(t, "ready on 1 of 1", n.args("cluster info")...)

	untilOutput(t, "topic trim clicks:0 --before 1", n.args("cluster info")...)
	millrace(t, "", n.args("topic trim clicks:0 --before 1")...).want(t, 0)
	untilOutput(t, `"local_start": 2`, n.args("topic describe clicks -o json")...)
	millrace(t, "", n.args("consume clicks")...).want(t, 0, "second")
	untilOutput(t, "problems    none", n.args("cluster info")...)
}

func TestClaimingTheTierOfARestoredServer(t *testing.T) {
	t.Parallel()
	data, store := t.TempDir(), t.TempDir()
	n := startTiered(t, data, "--tier", store)
	n.createClicks(t)
	n.stop(t)
	restored := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(restored, os.DirFS(data)); err != nil {
		t.Fatal(err)
	}
	n = startTiered(t, data, "--tier", store)
	millrace(t, "second\n", n.args("produce clicks")...).want(t, 0)
	untilOutput(t, `"local_start": 2`, n.args("topic describe clicks -o json")...)
	n.stop(t)

	millrace(t, "", "server", "--data", restored, "--listen", "none", "--tier-read-only").want(t, 2, "needs --tier")
	n = startTiered(t, restored, "--tier", store, "--tier-read-only")
	millrace(t, "", n.args("cluster claim-tier --yes")...).want(t, 1, "has --tier-read-only")
	n.stop(t)

	n = startTiered(t, restored, "--tier", store)
	n.untilMetric(t, "millrace_tier_needs_claim 1")
	millrace(t, "", n.args("cluster claim-tier --dry-run")...).want(t, 0, "clicks/0: offsets 1 to 1", "orphans")
	millrace(t, "", n.args("cluster claim-tier --adopt")...).want(t, 2, "--yes")
	millrace(t, "refused\n", n.args("produce clicks")...).want(t, 1, "claim-tier")
	millrace(t, "", n.args("cluster claim-tier --adopt --yes")...).want(t, 0, "are adopted", "tear transactions")
	millrace(t, "third\n", n.args("produce clicks")...).want(t, 0)
	millrace(t, "", n.args("consume clicks")...).want(t, 0, "first\nsecond\nthird\n")
	untilOutput(t, "problems    none", n.args("cluster info")...)
}

func TestLocalRetentionWithoutTiering(t *testing.T) {
	t.Parallel()
	n := startTiered(t, t.TempDir(), "--tier", t.TempDir())
	n.untilMetric(t, "millrace_tier_up 1")
	for _, step := range []struct {
		command string
		warns   bool
	}{
		{"topic create plain -c local.retention.ms=1", true},
		{"config set topic/plain local.retention.bytes=1", true},
		{"config unset topic/plain local.retention.bytes", false},
		{"config set topic/plain local.retention.ms=2 remote.storage.enable=true", false},
		{"topic create tiered -c local.retention.ms=1 -c remote.storage.enable=true", false},
		{"config set topic/tiered local.retention.ms=2", false},
	} {
		o := millrace(t, "", n.args(step.command)...)
		if o.want(t, 0); strings.Contains(o.stderr, "has no effect") != step.warns {
			t.Errorf("%s: %q", step.command, o.stderr)
		}
	}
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
		"--tier=":                                                       "--tier is empty",
		"--tier gs://history":                                           "must be s3://BUCKET/PATH or a directory",
		"--tier s3://key:hunter2@history/prod":                          "must be s3://BUCKET/PATH or a directory",
		"--tier s3://history/a/../b":                                    "must name a folder",
		"--tier-kms-key k":                                              "needs --tier s3://",
		"--tier s3://history --tier-encryption kms":                     "use AES256, aws:kms",
		"--tier s3://history --tier-addressing dns":                     "use auto, path, virtual",
		"--tier s3://history --tier-encryption AES256 --tier-kms-key k": "needs the encryption aws:kms",
		"--tier-credentials none":                                       "needs --tier s3://",
	} {
		o := millrace(t, "", append([]string{"cluster", "restore", "--data", t.TempDir()}, strings.Fields(flags)...)...)
		if o.want(t, 2, want); strings.Contains(o.stderr, "hunter2") {
			t.Errorf("the message has the secret: %s", o.stderr)
		}
	}
	millrace(t, "", "run", file(t, "p.yaml", meteredPipeline), "--tier", t.TempDir()).want(t, 2, "--tier needs --data")
}
