package state

import (
	"log/slog"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/statestore"
)

// TestRestoreFrom: the tail of the changelog is restored from a checkpoint that it
// reaches back to, and that is younger than the tombstones which compaction has
// taken; otherwise the partition is restored from the start, over nothing. A checkpoint
// that nothing was written after has missed no tombstone at any age.
func TestRestoreFrom(t *testing.T) {
	const day = 24 * time.Hour
	for _, test := range []struct {
		name      string
		age       time.Duration
		retention time.Duration
		logStart  int64
		logEnd    int64
		want      bool
	}{
		{"in reach", time.Minute, day, 50, 50, true},
		{"beyond the end of a log that was restored from a backup", time.Minute, day, 0, 49, false},
		{"behind the log's start", time.Minute, day, 51, 60, false},
		{"older than tombstones", day, day, 0, 60, false},
		{"as old, with one committed record after it", day, day, 0, 52, false},
		{"as old, at the end", day, day, 0, 50, true},
		{"as old, before the last commit marker", day, day, 0, 51, true},
		{"older than those of a short retention", time.Minute, time.Minute, 0, 60, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			store, err := statestore.Open(statestore.Options{FS: vfstest.NewMem(), Dir: "/s", Identity: statestore.Identity{Pipeline: "p", Partitions: 1}, MemoryBytes: 1 << 20})
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close()
			task, err := store.Task([]int32{0})
			if err != nil {
				t.Fatal(err)
			}
			if err := task.Load(); err != nil {
				t.Fatal(err)
			}
			at := statestore.Position{Offset: 50, Epoch: 1, Time: time.Now().Add(-test.age)}
			if err := task.Checkpoint(map[int32]statestore.Position{0: at}); err != nil {
				t.Fatal(err)
			}
			p := &Backend{Tombstones: test.retention}
			p.Logger, p.Last = slog.New(slog.DiscardHandler), &committed.Epoch{Changelog: committed.Extent{Ends: []int64{test.logEnd}}}
			p.Last.Changelog.Starts = []int64{test.logStart}
			from, err := p.tailOf(&keyedState{node: &dsl.Node{}, tasks: []*statestore.Task{task}}, []int64{test.logStart})
			if err != nil || test.want && from[0].Offset != 50 || !test.want && from[0].Offset != 0 {
				t.Fatalf("from %v, %v", from, err)
			}
			if _, kept := task.Position(0); kept != test.want {
				t.Errorf("the checkpoint is kept: %v", kept)
			}
		})
	}
}
