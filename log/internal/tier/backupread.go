package tier

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/meta"
)

// downloadsAhead hides the store's latency. The chains that are being read share it, which bounds memory.
const downloadsAhead = 16

// download reads a part of an object.
type download[T any] struct {
	name string
	get  func(context.Context) (T, error)
}

// downloadError is the failure of the download with that name.
type downloadError struct {
	name  string
	cause error
}

func (e *downloadError) Error() string { return fmt.Sprintf("read %s: %v", e.name, e.cause) }

func (e *downloadError) Unwrap() error { return e.cause }

// Read calls each with the verified batches of a partition's chain in order, some megabytes at a time.
// They are valid during the call. The first batch may begin below the chain's Start.
func (b *Backups) Read(ctx context.Context, m *Manifest, ref meta.PartitionRef, each func(batches []byte) error) error {
	c := m.Chains[ref]
	objects, err := download[[]backupObject]{b.store.name(b.chainDir(ref)), func(ctx context.Context) ([]backupObject, error) {
		return b.objects(ctx, ref, c, m.Number)
	}}.run(ctx)
	if err != nil {
		return err
	}
	b.reading.Add(1)
	defer b.reading.Add(-1)
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	blocks := downloadQueue[[]byte]{running: &running, readers: &b.reading, use: func(batches []byte) error {
		defer buffers.Put(batches, false)
		return each(batchesFrom(batches, c.Start))
	}}
	indexes := downloadQueue[[]download[[]byte]]{running: &running, readers: &b.reading, use: func(spans []download[[]byte]) error { return blocks.add(ctx, spans...) }}
	for _, o := range objects {
		if err := indexes.add(ctx, b.folder(b.chainDir(ref), o.number).spansFrom(o.Object, c.Start)); err != nil {
			return err
		}
	}
	if err := indexes.drainTo(0); err != nil {
		return err
	}
	return blocks.drainTo(0)
}

// spansFrom returns the download of an object's index, which yields those of its blocks from an offset on.
func (f folder) spansFrom(o Object, offset int64) download[[]download[[]byte]] {
	name := f.store.name(f.key(o))
	return download[[]download[[]byte]]{name, func(ctx context.Context) (spans []download[[]byte], _ error) {
		x, err := f.readIndex(ctx, o)
		if err != nil {
			return nil, err
		}
		for i := x.find(offset); i < len(x.blocks); i = x.span(i, loadBytes) {
			spans = append(spans, download[[]byte]{name, func(ctx context.Context) ([]byte, error) {
				return f.readBlocks(ctx, o, x, i, x.span(i, loadBytes))
			}})
		}
		return spans, nil
	}}
}

func (d download[T]) run(ctx context.Context) (T, error) {
	result, err := d.get(ctx)
	if err != nil {
		return result, &downloadError{d.name, err}
	}
	return result, nil
}

// downloadQueue runs its share of downloadsAhead. It passes their results to use in order, on its caller's goroutine.
type downloadQueue[T any] struct {
	running *sync.WaitGroup
	readers *atomic.Int32
	use     func(T) error
	pending []chan downloaded[T]
}

type downloaded[T any] struct {
	result T
	err    error
}

func (q *downloadQueue[T]) add(ctx context.Context, downloads ...download[T]) error {
	for _, d := range downloads {
		if err := q.drainTo((downloadsAhead - 1) / int(q.readers.Load())); err != nil {
			return err
		}
		done := make(chan downloaded[T], 1)
		q.pending = append(q.pending, done)
		q.running.Go(func() {
			result, err := d.run(ctx)
			done <- downloaded[T]{result, err}
		})
	}
	return nil
}

func (q *downloadQueue[T]) drainTo(pending int) error {
	for ; len(q.pending) > pending; q.pending = q.pending[1:] {
		first := <-q.pending[0]
		if first.err != nil {
			return first.err
		}
		if err := q.use(first.result); err != nil {
			return err
		}
	}
	return nil
}

// batchesFrom skips those of the verified batches that end below offset, which the last does not.
func batchesFrom(batches []byte, offset int64) []byte {
	for {
		h, _ := record.ParseHeader(batches)
		if h.LastOffset() >= offset {
			return batches
		}
		batches = batches[h.Size():]
	}
}
