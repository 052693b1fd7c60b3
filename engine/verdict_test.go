package engine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// No state can change while a window is half emitted, and the rest must not wait for a sink that is broken.
func TestASinkBreaksBetweenSteps(t *testing.T) {
	testseed.Slow(t)
	const keys = 10_000
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		file := strings.Replace(wideWindowFile, "topic: out", "remote: {backlog: 1}, on_error: drop", 1)
		var values []int
		for v := range keys {
			values = append(values, v)
		}
		s.add(append(values, 86_400)...)
		r.fail(connectors.Env{}.Broken(connectors.Verdict{Reason: "the target is gone"}))
		w := s.start(file, Options{Parallelism: 1})
		if err := w.wait(); !strings.Contains(fmt.Sprint(err), "--drop-state o") || !w.shard.Unfinished() {
			t.Fatalf("got %v; steps are left: %v", err, w.shard.Unfinished())
		}
		r.fail(nil)
		s.refused(file, Options{}, "the target is gone")
		w = s.start(file, Options{State: &StatePolicy{Drop: []string{"o"}}})
		delivered := func() (rows int) {
			for _, n := range r.sizes() {
				rows += n
			}
			return rows
		}
		testwait.Until(t, "the whole window", func() bool { return delivered() >= keys })
		if s.must(w.stop()); delivered() != keys {
			t.Errorf("%d rows, want %d", delivered(), keys)
		}
	})
}
