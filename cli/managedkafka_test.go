package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// managedKafka follows the rules of a managed service. The user etl may only produce and consume, and the administrator's
// topics have at least three partitions, keep rows for at most 30 days, and take batches of at most 8 MiB.
type managedKafka struct {
	t              *testing.T
	addr, password string
}

var managedCaps = strings.NewReplacer("-p 1 ", "-p 3 ", "-p 2 ", "-p 3 ", "-c retention.ms=-1", "-c retention.ms=2592000000", "max.message.bytes=33554432", "max.message.bytes=8388608")

func newManagedKafka(t *testing.T) *managedKafka {
	k := &managedKafka{t, ownAddress(t), privateFile(t, "correct-horse")}
	start(t, "server", "--data", t.TempDir(), "--listen", "sasl_plaintext://"+k.addr, "--no-auto-create", "--authorize",
		"--first-user", "admin", "--first-user-password-file", k.password).until(t, "listening on")
	k.do("admin", "", "user", "create", "etl", "--new-password-file", k.password)
	for _, rights := range []string{"read,write,describe_configs --topic *", "read --group *", "write --transactional-id *"} {
		k.do("admin", "", strings.Fields("acl create --allow User:etl --operation "+rights)...)
	}
	return k
}

func (k *managedKafka) as(user string, args ...string) []string {
	return append(args, "--brokers", k.addr, "--user", user, "--password-file", k.password)
}

// do runs a command that must succeed, and returns all its output.
func (k *managedKafka) do(user, stdin string, args ...string) string {
	k.t.Helper()
	o := millrace(k.t, stdin, k.as(user, args...)...)
	o.want(k.t, exitOK)
	return o.stdout + o.stderr
}

func (k *managedKafka) await(text string, args ...string) {
	k.t.Helper()
	untilOutput(k.t, text, k.as("etl", args...)...)
}

func (k *managedKafka) run(path string) *background {
	return start(k.t, k.as("etl", "run", path, "--data", k.t.TempDir())...)
}

// provision creates the topics that lint prints, and returns their names. A family gets the member with the suffix eu.
func (k *managedKafka) provision(path string) string {
	k.t.Helper()
	var names []string
	for _, m := range regexp.MustCompile(`(?m)^  millrace topic create (\S+) ([^#\n]*)`).FindAllStringSubmatch(k.do("etl", "", "lint", "--connect", path), -1) {
		name := strings.Replace(m[1], "SUFFIX", "eu", 1)
		k.do("admin", "", strings.Fields("topic create "+name+" -p 3 "+managedCaps.Replace(m[2]))...)
		names = append(names, name)
	}
	if said := k.do("etl", "", "lint", "--connect", path); strings.Contains(said, "this user may not create "+names[0]) || strings.Contains(said, "acl create") {
		k.t.Fatalf("lint still misses something:\n%s", said)
	}
	return strings.Join(names, " ")
}

// A pipeline passed lint and its start, and stopped weeks later at its first late row. Topics of three partitions, a
// capped retention and the lack of DELETE each refused the start.
func TestEveryFeatureOnAManagedKafka(t *testing.T) {
	t.Parallel()
	k, listen := newManagedKafka(t), ownAddress(t)
	var delivered lockedBuffer
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(&delivered, r.Body) }))
	defer hook.Close()
	ads := file(t, "ads.yaml", fmt.Sprintf(`pipeline: ads
options: {workers: 2, state_partitions: 3}
sources:
  clicks: {topic: clicks, schema: {at: timestamp, region: string}, event_time: {field: at, out_of_order: 5s, idle: 1s}}
operators:
  minutes: {from: clicks, aggregate: {window: {tumbling: 1m}, compute: {n: count()}}}
  totals: {from: clicks, aggregate: {by: region, compute: {n: count()}}}
sinks:
  by_minute: {from: minutes, topic: minutes}
  by_region: {from: totals, topic: totals}
  routed: {from: clicks, topic: {name: region-, suffix: region}}
  hook: {from: clicks, http: %q}
`, hook.URL))
	web := func(number string) string {
		return file(t, "web.yaml", fmt.Sprintf(`pipeline: web
sources:
  posts: {http_server: %q, schema: {qty: string}, event_time: {arrival: true, field: seen}}
operators:
  parsed: {from: posts, map: {n: '%s'}}
sinks:
  out: {from: parsed, topic: quantities}
  dead: {from: errors, topic: dead}
`, listen, number))
	}

	millrace(t, "", k.as("etl", "run", ads, "--data", t.TempDir())...).want(t, exitFailed, "lint --connect")
	for path, want := range map[string]string{
		ads:             "clicks minutes totals ads.splits ads.changelog ads.pipeline-status ads.pipeline-late ads.outbox.hook ads.shards ads.exchange region-eu",
		web("int(qty)"): "quantities dead web.splits web.intake.posts web.pipeline-arrivals web.pipeline-status web.pipeline-replays",
	} {
		if got := k.provision(path); got != want {
			t.Fatalf("lint prints %s, want %s", got, want)
		}
	}

	click := func(minute int) {
		k.do("etl", fmt.Sprintf(`k {"at":"2026-03-02T10:%02d:30Z","region":"eu"}`, minute), "produce", "clicks", "-K", " ")
	}
	a, b := k.run(ads), k.run(ads)
	a.until(t, "rows choose topics such as region-SUFFIX")
	a.until(t, "ads.outbox.hook (retention.ms=604800000)")
	k.await("in 2 shards", "pipeline", "status", "ads")
	click(0)
	click(5)
	k.await(`"n":1`, "consume", "minutes")
	click(1)
	k.await("10:01:30", "consume", "ads.pipeline-late")
	k.do("etl", "", "pipeline", "pause", "ads")
	k.do("etl", "", "pipeline", "resume", "ads")
	click(6)
	k.await(`"n":4`, "consume", "totals")
	k.await("10:06:30", "consume", "region-eu")
	testwait.Until(t, "the delivery", func() bool { return strings.Contains(delivered.String(), "10:06:30") })
	b.stop(t)
	a.stop(t)
	k.do("etl", "", "pipeline", "rewind", ads, "--to", "earliest", "--yes")
	k.run(ads)
	click(7)
	k.await(`"n":5`, "consume", "totals")

	first := k.run(web("int(qty)"))
	testwait.Until(t, "the source to accept a row", func() bool {
		resp, err := http.Post("http://"+listen, "application/json", strings.NewReader(`{"qty":"7 kg"}`))
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusAccepted
	})
	k.await("7 kg", "consume", "dead")
	first.stop(t)
	mended := web(`int(replace(qty, " kg", ""))`)
	second := k.run(mended)
	k.await("running", "pipeline", "status", "web")
	k.do("etl", "", "pipeline", "replay-errors", mended, "--yes")
	k.await(`"n":7`, "consume", "quantities")
	second.stop(t)
	for _, worker := range []*background{a, b, first, second} {
		if said := worker.stderr.String(); strings.Contains(said, "acl create") || strings.Contains(said, "could not") {
			t.Errorf("a worker lacks something:\n%s", said)
		}
	}

	millrace(t, "", k.as("etl", "pipeline", "delete", "web", "--yes")...).want(t, exitFailed, "needs more rights")
	k.do("admin", "", "pipeline", "delete", "web", "--yes")
}
