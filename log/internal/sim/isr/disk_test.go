package isr

import (
	"cmp"
	"math"
	"slices"

	"github.com/millrace/millrace/log/internal/replication"
)

const (
	keys      = 5
	tombstone = 0
)

// record is a batch of one record. Values other than tombstone are unique.
type record struct {
	offset     int64
	epoch      int32
	key, value int
	origin
}

type epochStart struct {
	epoch  int32
	offset int64
}

// diskLog models a storage.Log and implements replication.Log. It outlives crashes.
type diskLog struct {
	records    []record // with gaps after compaction
	epochs     []epochStart
	start, end int64
	horizon    replication.Horizon
	producers  producerTable // at start

	lazy            bool // the sync policy counts what is written as durable
	synced          int64
	high, savedHigh int64
	damaged         bool
}

func (l *diskLog) LogStart() int64              { return l.start }
func (l *diskLog) LogEnd() int64                { return l.end }
func (l *diskLog) Horizon() replication.Horizon { return l.horizon }

func (l *diskLog) Durable() int64 {
	if l.lazy {
		return l.end
	}
	return l.synced
}

func (l *diskLog) EpochBefore(offset int64) int32 {
	for _, e := range slices.Backward(l.epochs) {
		if e.offset < offset {
			return e.epoch
		}
	}
	return -1
}

func (l *diskLog) EpochEnd(epoch int32) (int32, int64) {
	if epoch < 0 || epoch > l.EpochBefore(math.MaxInt64) {
		return -1, -1
	}
	found := epoch
	for _, e := range l.epochs {
		if e.epoch > epoch {
			return found, e.offset
		}
		found = e.epoch
	}
	return found, l.end
}

func (l *diskLog) beginEpoch(epoch int32) {
	if epoch > l.EpochBefore(math.MaxInt64) {
		l.truncate(l.end)
		l.epochs = append(l.epochs, epochStart{epoch, l.end})
	}
}

func (l *diskLog) append(r record) {
	l.beginEpoch(r.epoch)
	l.records, l.end = append(l.records, r), r.offset+1
}

// between returns the records in [from, to). The slice aliases the log.
func (l *diskLog) between(from, to int64) []record {
	position := func(offset int64) int {
		i, _ := slices.BinarySearchFunc(l.records, offset, func(r record, o int64) int { return cmp.Compare(r.offset, o) })
		return i
	}
	return l.records[position(from):position(max(from, to))]
}

// truncate removes the records from offset to on, and an epoch that has none.
func (l *diskLog) truncate(to int64) {
	l.records, l.end = l.between(0, to), l.start
	if n := len(l.records); n > 0 {
		l.end = l.records[n-1].offset + 1
	}
	l.epochs = slices.DeleteFunc(l.epochs, func(e epochStart) bool { return e.offset >= l.end })
	l.synced, l.high, l.savedHigh = min(l.synced, l.end), min(l.high, l.end), min(l.savedHigh, l.end)
}

func (l *diskLog) restart(at int64, h replication.Horizon) {
	*l = diskLog{lazy: l.lazy, start: at, end: at, synced: at, high: at, savedHigh: at}
	if h.Offset > at {
		l.horizon = h
	}
}

func (l *diskLog) deleteBelow(start int64) {
	if start <= l.start {
		return
	}
	l.producers, _ = l.replay(start)
	l.records, l.start = l.between(start, l.end), start
	l.synced, l.savedHigh = max(l.synced, start), max(l.savedHigh, start)
	for len(l.epochs) > 1 && l.epochs[1].offset <= start {
		l.epochs = l.epochs[1:]
	}
	l.epochs[0].offset = max(l.epochs[0].offset, start)
}

// compact removes superseded records, and the tombstones below hold. Like the cleaner it
// stays within what is committed and synced, and keeps the last batch of that.
func (l *diskLog) compact(hold, stamp int64) {
	clean := l.between(0, min(l.high, l.synced))
	if len(clean) == 0 {
		return
	}
	if min(hold, l.end) < l.horizon.Offset {
		hold = 0
	}
	var newest [keys]int64
	for _, r := range clean {
		newest[r.key] = r.offset
	}
	last := clean[len(clean)-1].offset
	l.records = slices.DeleteFunc(l.records, func(r record) bool {
		expired := r.value == tombstone && r.offset == newest[r.key] && r.offset < min(hold, last)
		if expired {
			l.horizon = replication.Horizon{Offset: max(l.horizon.Offset, r.offset+1), Stamp: stamp}
		}
		return expired || r.offset < newest[r.key]
	})
}

// table returns the last value of each key.
func table(records []record) (values [keys]int) {
	for _, r := range records {
		values[r.key] = r.value
	}
	return values
}
