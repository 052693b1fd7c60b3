package storage

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestFollowerAgainstItsLeader copies a log that is written in transactions, compacted and
// cut at its start. The follower lags, compacts, leads for a while without committing
// anything, and loses power.
//
//  1. Whenever it has caught up, it has the leader's values and open transactions.
//  2. After a power cut before any call it opens, knows the epoch of every batch, and has no
//     uncommitted record below its high watermark.
func TestFollowerAgainstItsLeader(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		policy  SyncPolicy
		journal JournalMode
	}{{Always, JournalOff}, {Always, JournalOn}, {OS, JournalOff}} {
		t.Run(c.policy.String()+"/"+journalNames[c.journal], func(t *testing.T) {
			rng := randomSource(t)
			w := &followerWorkload{t: t, rng: rng, clones: rand.New(rand.NewPCG(rng.Uint64(), 1)), now: time.Now()}
			w.options = func(o *Options) {
				o.Policy, o.Journal, o.JournalFileBytes, o.JournalFiles, o.CleanerInterval = c.policy, c.journal, 64<<10, 2, time.Hour
			}
			w.leader = openTestLog(t, enabledDisk(t, vfstest.NewMem(), w.options), followerConfig)
			w.start(vfstest.NewMem())
			steps := testseed.Size(80, 300)
			if testing.Short() {
				steps = 60
			}
			for i := 0; i < steps && !t.Failed(); i++ {
				w.step()
			}
			w.catchUp()
			w.fs.Inject(nil)
		})
	}
}

var followerConfig = Config{SegmentBytes: 600, IndexInterval: 200, Compact: true, DeleteRetention: time.Minute}

// followerWorkload has a leader that writes in even epochs. What the follower writes in odd
// ones is never committed.
type followerWorkload struct {
	t       *testing.T
	rng     *rand.Rand
	options func(*Options)
	now     time.Time
	epoch   int32

	leader, follower *Log
	fs               *vfstest.Mem // the follower's

	mu     sync.Mutex
	clones *rand.Rand // guarded by mu
}

func (w *followerWorkload) start(fs *vfstest.Mem) {
	fs.Inject(func(op vfstest.Op, name string) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if op.Changes() && sampleCut(w.clones, 12) && !w.t.Failed() {
			if err := w.checkCrashed(fs.CrashClone(w.clones)); err != nil {
				w.t.Errorf("power cut before %v of %s: %v", op, name, err)
			}
		}
		return nil
	})
	w.fs, w.follower = fs, openTestLog(w.t, enabledDisk(w.t, fs, w.options), followerConfig)
}

func (w *followerWorkload) step() {
	t, l, f := w.t, w.leader, w.follower
	switch w.rng.IntN(24) {
	default:
		w.write(l, w.epoch)
	case 0, 1, 2, 3:
		w.fetch()
	case 4:
		w.catchUp()
	case 5, 6:
		noError(t, f.SetLeaderEpoch(w.epoch+1))
		w.write(f, w.epoch+1)
		w.epoch += 2
		noError(t, l.SetLeaderEpoch(w.epoch))
	case 7, 8, 9:
		w.now = w.now.Add(time.Hour)
		noError(t, l.Checkpoint())
		mustClean(t, l, w.now)
	case 10:
		noError(t, f.Checkpoint())
		_, err := f.Clean(t.Context(), w.now, f.Replica().HighWatermark())
		noError(t, err)
	case 11:
		_, err := l.DeleteRecords(min(l.LogStart()+w.rng.Int64N(30), l.LastStable(l.LogEnd())))
		noError(t, err)
	case 12, 13:
		_ = f.disk.replicas.save()
	case 14:
		w.fs.Inject(nil)
		clone := w.fs.CrashClone(w.rng)
		noError(t, f.disk.Close(-1))
		w.start(clone)
	}
}

// write appends a few batches of values and tombstones, and transaction markers.
func (w *followerWorkload) write(l *Log, epoch int32) {
	for range w.rng.IntN(5) {
		var pairs []string
		for range 1 + w.rng.IntN(3) {
			pairs = append(pairs, fmt.Sprint("k", w.rng.IntN(30)), []string{"-", fmt.Sprint(epoch, "@", l.LogEnd())}[w.rng.IntN(2)])
		}
		batch, pid := keyed(record.Plain(), pairs...), w.rng.Int64N(2)
		switch w.rng.IntN(4) {
		case 0:
			batch = keyed(txnHeader(pid, int32(l.LogEnd())), pairs...)
		case 1:
			batch = record.ControlBatch(record.Control{Marker: record.Marker(w.rng.IntN(2))}, pid, 0, 1000)
		}
		_, err := l.Append(batch, AppendOptions{Origin: Coordinator, LeaderEpoch: epoch})
		noError(w.t, err)
	}
}

// fetch is one round of replication. It reports whether the follower has caught up.
func (w *followerWorkload) fetch() bool {
	t, l, f := w.t, w.leader, w.follower
	end, horizon := f.LogEnd(), l.Replica().Horizon()
	noError(t, f.Truncate(end))
	last := f.Replica().EpochBefore(end)
	epoch, epochEnd := l.EpochEnd(last)
	switch {
	case end < l.LogStart(), last >= 0 && epochEnd <= l.LogStart(), end < horizon.Offset && f.Replica().Horizon() != horizon:
		noError(t, f.Replica().Restart(l.LogStart(), horizon))
		return false
	case last >= 0 && (epoch != last || epochEnd < end):
		_, own := f.EpochEnd(epoch)
		noError(t, f.Truncate(min(epochEnd, own)))
		return false
	}
	batches, err := l.Read(end, w.rng.IntN(600), l.LogEnd())
	noError(t, err)
	if len(batches) > 0 {
		_, err = f.Append(batches, AppendOptions{Origin: Replication})
		noError(t, err)
	}
	durable(t, f, f.LogEnd())
	f.Replica().SetHighWatermark(l.LogEnd())
	_, err = f.DeleteRecords(l.LogStart())
	noError(t, err)
	return f.LogEnd() == l.LogEnd()
}

func (w *followerWorkload) catchUp() {
	for rounds := 0; !w.fetch(); rounds++ {
		if rounds == 10_000 {
			w.t.Fatal("the follower does not catch up")
		}
	}
	l, f := w.leader, w.follower
	got, want := committedValues(w.t, f), committedValues(w.t, l)
	if end := l.LogEnd(); !maps.Equal(got, want) || f.LastStable(end) != l.LastStable(end) || f.LogStart() != l.LogStart() {
		w.t.Fatalf("the follower has %v\n%s%s\nthe leader %v\n%s%s", got, contents(w.t, f), describe(f), want, contents(w.t, l), describe(l))
	}
	noError(w.t, checkEpochs(f))
}

func (w *followerWorkload) checkCrashed(fs *vfstest.Mem) error {
	damaged := func(f Finding) bool { return f.Kind == Damaged }
	if report, err := VerifyDir(w.t.Context(), fs, "/data"); err == nil && slices.ContainsFunc(report.Findings, damaged) {
		return fmt.Errorf("verify: %+v", report.Findings)
	}
	n, err := tryDisk(fs, w.options)
	if err != nil {
		return err
	}
	defer n.Close(-1)
	l, err := n.OpenLog(topic, 0, followerConfig)
	if err != nil {
		return err
	}
	high := l.Replica().HighWatermark()
	if high > l.LogEnd() {
		return fmt.Errorf("high watermark %d in a log that ends at %d", high, l.LogEnd())
	}
	return errors.Join(checkEpochs(l), forBatches(l, high, func(h *record.Header, _ []byte) error {
		if h.LeaderEpoch%2 == 1 {
			return fmt.Errorf("offset %d was never committed, the high watermark is %d", h.BaseOffset, high)
		}
		return nil
	}))
}

// forBatches calls f for each batch below an offset.
func forBatches(l *Log, below int64, f func(h *record.Header, batch []byte) error) error {
	for offset := l.LogStart(); offset < below; {
		batch, err := l.Read(offset, 1, below)
		if err != nil || len(batch) == 0 {
			return err
		}
		h, err := record.ParseHeader(batch)
		if err == nil {
			err = f(&h, batch)
		}
		if err != nil {
			return err
		}
		offset = h.LastOffset() + 1
	}
	return nil
}

// checkEpochs compares the epoch history with the batches.
func checkEpochs(l *Log) error {
	return forBatches(l, l.LogEnd(), func(h *record.Header, _ []byte) error {
		if got := l.Replica().EpochBefore(h.LastOffset() + 1); got != h.LeaderEpoch {
			return fmt.Errorf("the batch at offset %d has epoch %d, the history says %d", h.BaseOffset, h.LeaderEpoch, got)
		}
		return nil
	})
}

// committedValues is the table that a read_committed consumer builds.
func committedValues(t *testing.T, l *Log) map[string]string {
	table := map[string]string{}
	noError(t, forBatches(l, l.LastStable(l.LogEnd()), func(h *record.Header, batch []byte) error {
		aborted, err := l.AbortedTransactions(h.LastOffset(), h.LastOffset()+1)
		if err != nil || h.Control() || slices.ContainsFunc(aborted, func(a AbortedTxn) bool { return a.ProducerID == h.ProducerID }) {
			return err
		}
		var r record.Reader
		noError(t, r.Reset(batch))
		for rec := (record.Record{}); r.Next(&rec); {
			if rec.Value == nil {
				delete(table, string(rec.Key))
			} else if rec.Offset >= l.LogStart() {
				table[string(rec.Key)] = string(rec.Value)
			}
		}
		return r.Err()
	}))
	return table
}
