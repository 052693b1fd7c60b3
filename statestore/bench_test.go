//go:build unix

package statestore

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

const benchRows = 4096

// cpu is the processor time of the process, which a busy machine does not change much.
func cpu() time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		panic(err)
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// benchBatches are the keys of 1 M rows in batches, with hashes as an exchange makes
// them.
func benchBatches(distinct int, text bool) []*Keys {
	rng := rand.New(rand.NewPCG(1, 2))
	batches := make([]*Keys, (1<<20)/benchRows)
	for b := range batches {
		k := &Keys{Off: make([]int32, 1, benchRows+1)}
		for range benchRows {
			n := rng.IntN(distinct)
			if text {
				k.Data = fmt.Appendf(k.Data, "\x01campaign-%08d\x00\x01", n)
			} else {
				k.Data = binary.BigEndian.AppendUint64(append(k.Data, 1), uint64(n)*2654435761^1<<63)
			}
			k.Off = append(k.Off, int32(len(k.Data)))
			h := xxh3.Hash(k.Data[k.Off[len(k.Off)-2]:])
			k.Hash = append(k.Hash, h)
			k.Partition = append(k.Partition, int32((h>>32)*testPartitions>>32))
		}
		k.Data = append(k.Data, make([]byte, inlineKey)...)[:len(k.Data)]
		batches[b] = k
	}
	return batches
}

func benchTask(b *testing.B) (*Store, *Task) {
	s, err := Open(Options{FS: vfstest.NewMem(), Dir: "/s", Identity: testIdentity, MemoryBytes: 4 << 30})
	if err != nil {
		b.Fatal(err)
	}
	task, err := s.Task([]int32{0, 1, 2, 3, 4, 5})
	if err != nil {
		b.Fatal(err)
	}
	return s, task
}

// BenchmarkUpsert looks up batches of keys and adds to one word each, in epochs of 64
// batches.
func BenchmarkUpsert(b *testing.B) {
	sel := make([]int32, benchRows)
	for i := range sel {
		sel[i] = int32(i)
	}
	slots := make([]Slot, benchRows)
	for _, text := range []bool{false, true} {
		for _, distinct := range []int{100, 10_000, 1_000_000} {
			name := fmt.Sprintf("int/%d", distinct)
			if text {
				name = fmt.Sprintf("text/%d", distinct)
			}
			b.Run(name, func(b *testing.B) {
				batches := benchBatches(distinct, text)
				s, task := benchTask(b)
				defer s.Close()
				ts, err := task.View("op").Tables(0, Layout{Words: 3})
				if err != nil {
					b.Fatal(err)
				}
				b.ReportAllocs()
				for _, k := range batches { // all keys are there before the clock starts
					if err := ts.At(1).Upsert(k, sel, slots); err != nil {
						b.Fatal(err)
					}
				}
				task.Commit()
				n, start := 0, cpu()
				for b.Loop() {
					t := ts.At(1)
					if err := t.Upsert(batches[n%len(batches)], sel, slots); err != nil {
						b.Fatal(err)
					}
					w := t.Words()
					for _, s := range slots {
						w[s]++
					}
					if n++; n%64 == 0 {
						task.Commit()
					}
				}
				b.ReportMetric(float64(cpu()-start)/float64(n)/benchRows, "cpu-ns/row")
			})
		}
	}
}

// BenchmarkEpoch is what an epoch costs per changed key: undo, change capture and
// commit, and, per dirty key, a checkpoint.
func BenchmarkEpoch(b *testing.B) {
	batches := benchBatches(100_000, true)
	sel := make([]int32, benchRows)
	for i := range sel {
		sel[i] = int32(i)
	}
	slots := make([]Slot, benchRows)
	s, task := benchTask(b)
	defer s.Close()
	ts, err := task.View("op").Tables(0, Layout{Words: 3})
	if err != nil {
		b.Fatal(err)
	}
	write := func() {
		for _, k := range batches {
			t := ts.At(1)
			if err := t.Upsert(k, sel, slots); err != nil {
				b.Fatal(err)
			}
			w := t.Words()
			for _, s := range slots {
				w[s]++
			}
		}
	}
	positions := map[int32]Position{0: {}, 1: {}, 2: {}, 3: {}, 4: {}, 5: {}}
	for _, checkpoint := range []bool{false, true} {
		b.Run(fmt.Sprint("checkpoint=", checkpoint), func(b *testing.B) {
			keys, bytes, spent := 0, 0, time.Duration(0)
			for b.Loop() {
				write()
				start := cpu()
				if !checkpoint {
					keys, bytes = 0, 0
					task.Changes(func(_ int32, key, value []byte) error {
						keys++
						bytes += len(key) + len(value)
						return nil
					})
				}
				task.Commit()
				if checkpoint {
					if err := task.Checkpoint(positions); err != nil {
						b.Fatal(err)
					}
				}
				spent += cpu() - start
			}
			if keys == 0 {
				keys = int(task.Stats().Keys)
			}
			b.ReportMetric(float64(spent)/float64(b.N)/float64(keys), "cpu-ns/key")
		})
	}
}

// BenchmarkSpill reports processor time per row with five million keys in 128 MiB, compactions included.
func BenchmarkSpill(b *testing.B) {
	const size, batch, epoch = 5 << 20, 2048, 64
	for b.Loop() {
		s, err := Open(Options{Dir: b.TempDir(), Identity: testIdentity, MemoryBytes: 128 << 20, Logger: slog.New(slog.DiscardHandler)})
		must(b, err)
		task := restoreTask(b, s, []int32{0, 1, 2, 3, 4, 5}, &changelog{})
		ts, err := task.View("totals").Paged(0, Layout{Words: 3})
		must(b, err)
		k, slots := &Keys{}, make([]Slot, batch)
		var sel []int32
		for i := range int32(batch) {
			sel = append(sel, i)
		}
		run := func(unit string, rows int, next func(i int) int) {
			began := cpu()
			for i := 0; i < rows; i += batch {
				k.Off, k.Data, k.Hash, k.Partition = append(k.Off[:0], 0), k.Data[:0], k.Hash[:0], k.Partition[:0]
				for j := range batch {
					k.Data = binary.BigEndian.AppendUint64(append(k.Data, 1), uint64(next(i+j))*0x9E3779B97F4A7C15>>16)
					hash := xxh3.Hash(k.Data[k.Off[j]:])
					k.Off, k.Hash, k.Partition = append(k.Off, int32(len(k.Data))), append(k.Hash, hash), append(k.Partition, int32(hash>>32%testPartitions))
				}
				table := ts.At(0)
				must(b, table.Upsert(k, sel, slots))
				for _, slot := range slots {
					table.Words()[slot]++
				}
				if i/batch%epoch == 0 {
					task.Commit()
					must(b, task.Evict())
				}
			}
			b.ReportMetric(float64(cpu()-began)/float64(rows), unit)
		}
		run("ns/first", size/2, func(i int) int { return i })
		run("ns/new", size/2, func(i int) int { return size/2 + i })
		run("ns/cold", size/8, func(int) int { return rand.IntN(size / 2) })
		b.ReportMetric(float64(s.DiskBytes())/size, "bytes/key")
		must(b, s.Close())
	}
}

// BenchmarkGrowth fills a new table from memory that the process has yet to touch, in epochs of 64 batches.
func BenchmarkGrowth(b *testing.B) {
	batches, slots, sel := benchBatches(1<<20, false), make([]Slot, benchRows), make([]int32, benchRows)
	for i := range sel {
		sel[i] = int32(i)
	}
	var spent time.Duration
	for b.Loop() {
		s, task := benchTask(b)
		family, err := task.View("op").Paged(0, Layout{Words: 3})
		debug.FreeOSMemory()
		began := cpu()
		for epoch := range slices.Chunk(batches, 64) {
			for _, k := range epoch {
				must(b, err, family.At(0).Upsert(k, sel, slots))
			}
			task.Commit()
		}
		spent += cpu() - began
		must(b, s.Close())
	}
	b.ReportMetric(float64(spent)/float64(b.N<<20), "cpu-ns/row")
}
