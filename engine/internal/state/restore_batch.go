package state

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace/millrace/statestore"
)

const (
	// batchesPerBudget keeps a batch small enough to fit between the level at which eviction begins and the memory
	// limit. maxBatchBytes spans several fetches of all partitions, so that the tasks get about the same amount of
	// work.
	batchesPerBudget = 32
	maxBatchBytes    = 64 << 20
	// recordOverhead is what a record takes in memory besides its key and value, roughly.
	recordOverhead = 64
)

// replayBatch collects changelog records, which all tasks then apply at once.
//
// Each task cannot have its own reader, since operators can divide the partitions among their tasks differently. With
// one reader, no task runs between two batches, so the reader can write a checkpoint or stop there.
type replayBatch struct {
	limitBytes int
	text       []byte // keys and values
	records    []replayRecord
	tasks      []*replayTask
}

// replayRecord locates a record in replayBatch.text.
type replayRecord struct {
	partition       int32
	tombstone       bool
	key, value, end int
}

// replayTask is a task's part of a batch.
type replayTask struct {
	*statestore.Task
	operator string
	records  []int32  // indexes of replayBatch.records, ascending
	keys     [][]byte // the keys of the records that are restored next, for the prefetch
}

func newReplayBatch(budget *statestore.Budget) *replayBatch {
	_, limit := budget.MemoryBytes()
	return &replayBatch{limitBytes: int(min(limit/batchesPerBudget, maxBatchBytes))}
}

// addTasks adds an operator's tasks to the batch, and returns a replayTask for each, in the same order.
func (b *replayBatch) addTasks(k *keyedState) []*replayTask {
	first := len(b.tasks)
	for _, t := range k.tasks {
		b.tasks = append(b.tasks, &replayTask{Task: t, operator: k.node.Name})
	}
	return b.tasks[first:]
}

// add copies a record for a task.
func (b *replayBatch) add(t *replayTask, partition int32, key, value []byte) {
	at := len(b.text)
	b.text = append(append(b.text, key...), value...)
	t.records = append(t.records, int32(len(b.records)))
	b.records = append(b.records, replayRecord{partition: partition, tombstone: value == nil, key: at, value: at + len(key), end: len(b.text)})
}

// apply restores the records and empties the batch. Then all tasks evict, even if they had no records. After an error
// the tasks lack records, and must be released.
func (b *replayBatch) apply() error {
	err := concurrently(b.tasks, b.restore)
	b.text, b.records = b.text[:0], b.records[:0]
	if err != nil {
		return err
	}
	return concurrently(b.tasks, func(t *replayTask) error {
		if err := t.Evict(); err != nil {
			return fmt.Errorf("operator %s: %w", t.operator, err)
		}
		return nil
	})
}

func (b *replayBatch) restore(t *replayTask) error {
	indexes := t.records
	t.records = t.records[:0]
	for part := range slices.Chunk(indexes, statestore.PrefetchRows) {
		t.keys = t.keys[:0]
		for _, i := range part {
			t.keys = append(t.keys, b.text[b.records[i].key:b.records[i].value])
		}
		t.PrefetchRecords(t.keys)
		for n, i := range part {
			r := &b.records[i]
			value := b.text[r.value:r.end]
			if r.tombstone {
				value = nil
			}
			if err := t.Restore(r.partition, t.keys[n], value); err != nil {
				return err
			}
		}
	}
	return nil
}

// concurrently calls do for all tasks at once, and waits for every call. It returns the first task's error.
func concurrently[T any](tasks []T, do func(T) error) error {
	errs := make([]error, len(tasks))
	var running sync.WaitGroup
	for i, t := range tasks {
		running.Go(func() { errs[i] = do(t) })
	}
	running.Wait()
	return cmp.Or(errs...)
}
