package state

import (
	"log/slog"
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/statestore"
)

// TestRestoreFrom: the tail of the changelog is replayed from a checkpoint that it
// reaches back to, and that is younger than the tombstones which compaction has
// taken; otherwise the partition is restored from the start, over nothing.
func TestRestoreFrom(t *testing.T) {
	const day = 24 * time.Hour
	for _, test := range []struct {
		name      string
		age       time.Duration
		retention time.Duration
		logStart  int64
		logEnd    int64
		want      int64
	}{
		{"in reach", time.Minute, day, 50, 50, 50},
		{"beyond the end of a log that was restored from a backup", time.Minute, day, 0, 49, 0},
		{"behind the log's start", time.Minute, day, 51, 60, 0},
		{"older than tombstones", day, day, 0, 60, 0},
		{"older than those of a short retention", time.Minute, time.Minute, 0, 60, 0},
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
			if from, err := p.restoreFrom(task, 0, test.logStart); err != nil || from != test.want {
				t.Fatalf("from %d, %v, not %d", from, err, test.want)
			}
			if _, kept := task.Position(0); kept != (test.want != 0) {
				t.Errorf("the checkpoint is kept: %v", kept)
			}
		})
	}
}
