package log

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/log/internal/storage"
)

// A leader was frozen while retention was switched off. It woke, deleted its records, and later led again.
func TestDeposedLeaderDeletesNothing(t *testing.T) {
	c := newCopyingCluster(t, shortSessions, func(o *Options) {
		o.RetentionInterval, o.CompactionInterval = 20*time.Millisecond, 20*time.Millisecond
	})
	outdated := map[string]storage.Config{"age": {RetentionAge: 1}, "size": {RetentionBytes: -1}, "compaction": {Compact: true}}
	var topics []copies
	for name := range outdated {
		p := newCopies(c, name, []int32{3, 1, 2}, "segment.bytes=1024")
		for range 3 {
			p.commit("k", 800)
		}
		topics = append(topics, p)
	}
	c.Isolate(3)
	c.await("node 3 to notice", c.node(3).view.CutOff)
	for _, p := range topics {
		p.log(3).SetConfig(outdated[p.name]) // as if it had missed a change
	}
	checks, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	if c.node(3).meta.Barrier(checks) == nil {
		t.Fatal("node 3 reaches a majority")
	}
	for _, p := range topics {
		if got, want := len(p.content(3)), len(p.content(1)); got != want {
			t.Errorf("%s has left %d of %d bytes", p.name, got, want)
		}
	}
	c.Heal()
}
