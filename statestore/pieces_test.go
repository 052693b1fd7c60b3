package statestore

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// appendChanges commits an epoch to a changelog whose records must fit Kafka's default limit.
func appendChanges(t *testing.T, task *Task, log *changelog) {
	t.Helper()
	err := task.Changes(func(p int32, key, value []byte) error {
		if n := len(key) + len(value); n > 1<<20-128 {
			return fmt.Errorf("a record of %d bytes", n)
		}
		log.records[p] = append(log.records[p], logRecord{string(key), bytes.Clone(value)})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	task.Commit()
}

// compacted returns the live records of partition 0.
func (c *changelog) compacted() *changelog {
	var live []logRecord
	seen := map[string]bool{}
	for _, r := range slices.Backward(c.records[0]) {
		if !seen[r.key] && r.value != nil {
			live = append(live, r)
		}
		seen[r.key] = true
	}
	slices.Reverse(live)
	return &changelog{records: map[int32][]logRecord{0: live}}
}

// TestLargeEntries: a value above 1 MiB, such as 20 000 collected numbers, stopped the pipeline
// because the changelog refused its record. Entries here grow, shrink and vanish, and must come
// back from a checkpoint and its tail, and from a compacted changelog.
func TestLargeEntries(t *testing.T) {
	rng, fsys := newRand(t), vfstest.NewMem()
	log := &changelog{records: map[int32][]logRecord{}}
	s := openStore(t, fsys)
	defer s.Close()
	task, want := restoreTask(t, s, []int32{0}, log), map[string]string{}
	keys := []string{"a", "b", strings.Repeat("m", maxRecordKey-13), strings.Repeat("l", maxRecordKey), strings.Repeat("l", 3<<19)}
	sizes := []int{0, 10, pieceBytes - 20, pieceBytes - 4, pieceBytes, 3 * pieceBytes}
	check := func(task *Task, when string) {
		t.Helper()
		got := map[string]string{}
		err := task.View("op").Scan(0, 7, nil, nil, func(key, value []byte) bool {
			got[string(key)] = string(value)
			return true
		})
		if err != nil || !maps.Equal(got, want) {
			t.Fatalf("%s: %d entries, want %d, or others: %v", when, len(got), len(want), err)
		}
	}
	for epoch := range testseed.Size(6, 25) {
		v := task.View("op")
		for range 1 + rng.IntN(3) {
			var err error
			switch key := keys[rng.IntN(len(keys))]; rng.IntN(8) {
			case 0:
				err = v.Drop(7)
				clear(want)
			case 1, 2:
				err = v.Delete(0, 7, []byte(key))
				delete(want, key)
			default:
				want[key] = strings.Repeat(string(rune('A'+epoch)), sizes[rng.IntN(len(sizes))])
				err = v.Put(0, 7, []byte(key), []byte(want[key]))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		appendChanges(t, task, log)
		if rng.IntN(3) == 0 {
			if err := task.Checkpoint(log.positions(1)); err != nil {
				t.Fatal(err)
			}
		}
		if rng.IntN(3) > 0 {
			continue
		}
		task.Release()
		task = restoreTask(t, s, []int32{0}, log)
		check(task, "from the checkpoint")
		other := openStore(t, vfstest.NewMem())
		check(restoreTask(t, other, []int32{0}, log.compacted()), "from the compacted changelog")
		other.Close()
	}
	task.View("op").Clear()
	if appendChanges(t, task, log); len(log.compacted().records[0]) > 0 {
		t.Errorf("%d records outlive their entries", len(log.compacted().records[0]))
	}
}

func TestRowOfSeveralLargestBlobs(t *testing.T) {
	testseed.Slow(t)
	log, blob := &changelog{records: map[int32][]logRecord{}}, bytes.Repeat([]byte("x"), maxString)
	open := func() (*Task, *Table) {
		s := openStore(t, vfstest.NewMem())
		t.Cleanup(func() { s.Close() })
		task := restoreTask(t, s, []int32{0}, log)
		ts, err := task.View("op").Tables(0, Layout{Words: 2, Blobs: 2})
		if err != nil {
			t.Fatal(err)
		}
		return task, ts.At(0)
	}
	task, table := open()
	slot, err := table.upsertKey(0, nil, 0)
	if err != nil || table.SetBlob(slot, 0, blob) != nil || table.SetBlob(slot, 1, blob[:9]) != nil {
		t.Fatal("the row does not fit")
	}
	appendChanges(t, task, log)
	if _, table = open(); table.Len() != 1 || !bytes.Equal(table.Blob(slot, 0), blob) || len(table.Blob(slot, 1)) != 9 {
		t.Error("the row has not come back")
	}
}

// TestMissingPiece: a head without all its pieces is an error, unless a later write supersedes it.
func TestMissingPiece(t *testing.T) {
	s, log := openStore(t, vfstest.NewMem()), &changelog{records: map[int32][]logRecord{}}
	defer s.Close()
	task := restoreTask(t, s, []int32{0}, log)
	for _, b := range []string{"1", "2"} {
		if err := task.View("op").Put(0, 0, nil, bytes.Repeat([]byte(b), 1<<20)); err != nil {
			t.Fatal(err)
		}
		appendChanges(t, task, log)
	}
	all := log.records[0]
	for lost := range len(all) - 1 {
		task.Release()
		log.records[0] = slices.Delete(slices.Clone(all), lost, lost+1)
		task = restoreTask(t, s, []int32{0}, log)
		got, err := task.View("op").Get(0, 0, nil)
		if superseded := lost < len(all)/2; superseded && (err != nil || got[0] != '2') || !superseded && err == nil {
			t.Errorf("without record %d: %.1q, %v", lost, got, err)
		}
	}
}
