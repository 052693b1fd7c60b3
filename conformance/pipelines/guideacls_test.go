package pipelines

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// grantAsTheGuideSays runs the ACL commands of the guide's pages, for the user and the pipeline "guide".
func grantAsTheGuideSays(t *testing.T, k *kafka.Cluster, pages ...string) {
	names := strings.NewReplacer("User:etl", "User:guide", "ad_metrics", "guide", "ad-", "guide-", " clicks", " guide")
	for _, page := range pages {
		text, err := os.ReadFile(filepath.Join("../../docs/guide", page))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if strings.HasPrefix(line, "millrace acl create") {
				must(t, append(strings.Fields(names.Replace(line))[1:], "--brokers", k.Brokers())...)
			}
		}
	}
}

const guideFile = `
pipeline: guide
options: {workers: %d}
sources:
  clicks: {topic: {name: guide-clicks, changes: true}, schema: {n: string}, event_time: {arrival: true, field: seen}}
operators:
  parsed: {from: clicks, set: {n: '%s'}}
  total: {from: parsed, aggregate: {compute: {%s}}}
sinks:
  total: {from: total, topic: guide-minutes}
  copy: {from: clicks, topic: {name: guide-late, forward: true}}
  dead: {from: errors, topic: guide-errors}
  hook: {from: parsed, http: %s}
`

// With the guide's ACLs, a forwarded table expired, and so did the times of arrival. Each feature must work with exactly
// those ACLs, and have no reason to name another.
func aclsOfTheGuide(t *testing.T, k *kafka.Cluster) {
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("only for tests"), 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, "user", "create", "guide", "--new-password-file", password, "--brokers", k.Brokers())
	ts := topicsOf(t, k)
	ts.create("guide-clicks", 2, "cleanup.policy", "compact", "min.compaction.lag.ms", "86400000")
	grantAsTheGuideSays(t, k, "kafka.md", "workers.md")
	login := []string{"--tls-ca", k.CA, "--user", "guide", "--password-file", password}
	for _, broker := range k.Secure {
		testwait.Until(t, "login at "+broker, func() bool {
			out, _, err := millrace(t, append([]string{"topic", "list", "--brokers", broker}, login...)...)
			return err == nil && strings.Contains(out, "guide-clicks")
		})
	}
	login = append(login, "--brokers", strings.Join(k.Secure, ","))
	var posts atomic.Int64
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { posts.Add(1) }))
	defer hook.Close()

	as := func(args ...string) string {
		t.Helper()
		return must(t, slices.Concat(args, login)...)
	}
	awaitTotal := func(want string) {
		t.Helper()
		testwait.For(t, func() error {
			if out, said, _ := millrace(t, slices.Concat([]string{"query", "guide:total"}, login)...); strings.TrimSpace(out) != want {
				return fmt.Errorf("the total is %s%s, want %s", out, said, want)
			}
			return nil
		})
	}
	stop := func(workers ...*pipeline) {
		t.Helper()
		for _, p := range workers {
			if err := p.stop(syscall.SIGTERM); err != nil || strings.Contains(p.said.String(), "millrace acl") {
				t.Fatalf("the worker has ended with %v, or asks for an ACL:\n%s", err, p.said.String())
			}
		}
	}
	send := func(keys ...string) {
		for _, key := range keys {
			record := &kgo.Record{Topic: "guide-clicks", Partition: int32(key[0] % 2), Key: []byte(key), Value: fmt.Appendf(nil, `{"n":%q}`, key)}
			if err := ts.client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}

	send("1", "2", "4x")
	p := startPipeline(t, fmt.Sprintf(guideFile, 1, "int(n)", "sum: sum(n)", hook.URL), login...)
	awaitTotal(`{"sum":3}`)
	testwait.Until(t, "a delivery", func() bool { return posts.Load() > 0 })
	for topic, setting := range map[string]string{"guide-late": "cleanup.policy compact", "guide-errors": "retention.ms -1", "guide.pipeline-arrivals": "retention.ms -1"} {
		if out := must(t, "config", "list", "topic/"+topic, "--brokers", k.Brokers()); !strings.Contains(strings.Join(strings.Fields(out), " "), " "+setting) {
			t.Errorf("topic %s lacks %s:\n%s", topic, setting, out)
		}
	}
	as("pipeline", "pause", "guide")
	as("pipeline", "resume", "guide")
	stop(p)

	const mended = `int(replace(n, "x", ""))`
	p = startPipeline(t, fmt.Sprintf(guideFile, 1, mended, "sum: sum(n)", hook.URL), login...)
	testwait.Until(t, "the edit", func() bool { return strings.Contains(as("pipeline", "list"), "running") })
	as("pipeline", "replay-errors", "guide", "--yes")
	awaitTotal(`{"sum":7}`)
	as("pipeline", "rewind", "guide", "--to", "earliest", "--yes")
	send("8")
	awaitTotal(`{"sum":15}`)
	stop(p)

	shared := fmt.Sprintf(guideFile, 2, mended, "sum: sum(n), n: count()", hook.URL)
	a := startPipeline(t, shared, append(slices.Clip(login), "--worker", "a", "--rebuild-state", "all")...)
	awaitTotal(`{"sum":15,"n":4}`)
	b := startPipeline(t, shared, append(slices.Clip(login), "--worker", "b")...)
	testwait.Until(t, "two shards", func() bool { return strings.Contains(as("pipeline", "status", "guide"), "in 2 shards") })
	send("16", "32")
	awaitTotal(`{"sum":63,"n":6}`)
	stop(a, b)
}
