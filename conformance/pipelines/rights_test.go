package pipelines

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// A user of a cluster with TLS, passwords and ACLs, which creates no topic by itself. What the pipeline
// lacks, it prints as commands; an administrator who runs just these makes it work.
func rightsOfAUser(t *testing.T, k *kafka.Cluster) {
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("only for tests"), 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, "user", "create", "etl", "--new-password-file", password, "--brokers", k.Brokers())
	login := []string{"--tls-ca", k.CA, "--user", "etl", "--password-file", password}
	for _, broker := range k.Secure { // they hear of the user one after the other
		testwait.Until(t, "login at "+broker, func() bool {
			_, _, err := millrace(t, append([]string{"topic", "list", "--brokers", broker}, login...)...)
			return err == nil
		})
	}
	ts := topicsOf(t, k)
	ts.create("rights-in", 2)
	ts.create("rights-out", 1)
	ts.write("rights-in", 0, `{"id":1,"at":"2026-01-01T00:00:01Z"}`, `{"id":2,"at":"2026-01-01T00:00:02Z"}`)
	ts.write("rights-in", 1, `{"id":3,"at":"2026-01-01T00:00:03Z"}`)
	ts.write("rights-in", 0, `{"id":4,"at":"2026-01-01T01:00:00Z"}`)
	ts.write("rights-in", 1, `{"id":5,"at":"2026-01-01T01:00:00Z"}`)

	p := startPipeline(t, `
pipeline: rights
sources:
  rows:
    topic: rights-in
    schema: {id: int64, at: timestamp}
    event_time: {field: at, out_of_order: 1s, idle: never}
operators:
  counted: {from: rows, aggregate: {window: {tumbling: 1m, lateness: 0s}, compute: {n: count()}}}
sinks:
  out: {from: counted, topic: rights-out}
`, append(login, "--brokers", strings.Join(k.Secure, ","))...)
	given := map[string]bool{}
	read := 0
	testwait.For(t, func() error {
		if ended := p.endedOr(func() bool { return len(ts.rows("rights-out")) > 0 }); !ended {
			return nil
		}
		said := p.said.String()[read:]
		read += len(said)
		named := false
		for line := range strings.Lines(said) {
			args := strings.Fields(line)
			if len(args) < 3 || args[0] != "millrace" || args[1] != "acl" {
				continue
			}
			named = true // perhaps once more, by a broker that has not heard of the right yet
			if !given[line] {
				given[line] = true
				must(t, append(args[1:], "--brokers", k.Brokers())...)
			}
		}
		if !named {
			t.Fatal("the pipeline ended, and named no command")
		}
		p.start()
		return errors.New("the commands that the pipeline named do not help")
	})
	if len(given) == 0 {
		t.Error("a user without rights ran a pipeline")
	}
	if got := column(t, ts.rows("rights-out"), "n"); !slices.Equal(got, []string{"3"}) {
		t.Errorf("windows of %v rows, want one of 3", got)
	}
	if err := p.stop(syscall.SIGTERM); err != nil {
		t.Errorf("the pipeline ended with %v", err)
	}
}

// endedOr waits until the process has ended by itself (true) or ok says yes (false).
func (p *pipeline) endedOr(ok func() bool) (ended bool) {
	p.t.Helper()
	testwait.Until(p.t, "end of the pipeline, or what it is to do", func() bool {
		select {
		case <-p.done:
			p.cmd, ended = nil, true
			return true
		default:
			return ok()
		}
	})
	return ended
}
