package statuslog

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/query/outputs"
)

// A run's report is deleted after the run ends, but a restart must not hide what was lost. So each worker keeps its
// totals under a key with its name, and each run adds to them.
const (
	lossesKey = outputs.LossesKey // followed by the worker's name
	// recountKey holds a monitor.Recount. From it, the workers that keep running learn which of their losses a rewind
	// has ended.
	recountKey = "recount"
	// standingKey holds the standing losses, which are the losses that the last epoch records. Unlike the workers'
	// totals, they do not expire.
	standingKey = "standing-losses"
)

// Losses returns the totals of all workers and runs, as of now. monitor.CountLosses completes their rows.
func (b Board) Losses(now time.Time) []monitor.Loss {
	var all []monitor.Loss
	for _, key := range slices.Sorted(maps.Keys(b.losses)) {
		all = append(all, unexpired(b.losses[key], now)...)
	}
	return append(monitor.SumLosses(monitor.ShownLosses(all)), b.standingLosses...)
}

// UpdateStanding makes the status show the losses that the last epoch records. The caller has shard 0.
func (r *Reporter) UpdateStanding(ctx context.Context, losses []monitor.Loss) error {
	if r.standing == nil {
		r.standing = new(r.Board().standingLosses)
	}
	if r.Mute || slices.Equal(*r.standing, losses) {
		return nil
	}
	if !r.writeLock.Acquire(ctx) {
		return ctx.Err()
	}
	defer r.writeLock.Release()
	err := r.Write(ctx, r.Client, standingEntry(losses))
	if err = r.tolerate(ctx, err); err == nil {
		r.standing = &losses
	}
	return err
}

func standingEntry(losses []monitor.Loss) Entry {
	return Entry{standingKey, append([]monitor.Loss{}, losses...)}
}

func (b *Board) applyLosses(key string, value []byte) {
	delete(b.losses, key)
	if losses := decode[[]monitor.Loss](value); len(losses) > 0 && len(b.losses) < maxReports {
		b.losses[key] = losses
	}
}

// unexpired returns a copy of losses without the entries that have expired.
func unexpired(losses []monitor.Loss, now time.Time) []monitor.Loss {
	return slices.DeleteFunc(slices.Clone(losses), func(l monitor.Loss) bool {
		return now.Sub(l.Last) > monitor.LossesKept || monitor.ClockLossExpired(l, now)
	})
}

// expiredLosses returns tombstones for the workers whose losses have all expired.
func (b Board) expiredLosses(now time.Time) (entries []Entry) {
	for key, losses := range b.losses {
		if len(unexpired(losses, now)) == 0 {
			entries = append(entries, Entry{Key: key})
		}
	}
	return entries
}

// recount is the last record of recountKey.
type recount struct {
	monitor.Recount
	next int64 // the offset after the record; 0 if there is none
}

// endLosses removes the losses that a rewind has ended from the board, and returns the records that remove them from the
// topic.
func (b *Board) endLosses(r monitor.Recount) []Entry {
	if len(r) == 0 {
		return nil
	}
	entries := []Entry{{recountKey, r}}
	for key, losses := range b.losses {
		if remaining := r.Apply(losses); !slices.Equal(remaining, losses) {
			b.losses[key] = remaining
			entries = append(entries, Entry{key, b.losses[key]})
		}
	}
	return entries
}

// lossTotals adds this run's losses to the totals of the worker's earlier runs.
type lossTotals struct {
	earlier []monitor.Loss
	loaded  bool
	written lossState

	recounted int64 // recount.next of the last recount that the totals reflect
}

// followRewind forgets the losses that a rewind has ended since the last call. The run must not have resumed reading
// yet.
func (t *lossTotals) followRewind(b Board, p *monitor.Progress) {
	if t.loaded && t.recounted != b.recount.next {
		t.earlier, t.recounted = b.recount.Apply(t.earlier), b.recount.next
		p.EndLosses(b.recount.Recount)
	}
}

// lossState changes whenever the totals do.
type lossState struct {
	revision int64
	reopened bool // this run has read further, so the last run's provisional losses no longer count
}

// update returns the worker's record of losses if it has changed, and the state to store in t.written once the record is
// written.
func (t *lossTotals) update(b Board, worker string, p *monitor.Progress, s monitor.Stats) ([]Entry, lossState) {
	key := lossesKey + worker
	if !t.loaded {
		t.earlier = unexpired(b.losses[key], time.Now())
		if slices.ContainsFunc(t.earlier, isClock) { // this run checks the clock itself
			t.earlier, t.written.revision = slices.DeleteFunc(t.earlier, isClock), -1
		}
		t.recounted = b.recount.next
		t.loaded = true
	}
	own, revision := p.LossesToReport()
	provisional := slices.ContainsFunc(t.earlier, func(l monitor.Loss) bool { return l.Provisional > 0 })
	state := lossState{revision, provisional && (s.RowsIn > 0 || s.Ended)}
	if state == t.written {
		return nil, state
	}
	var earlier []monitor.Loss
	for _, l := range t.earlier {
		if state.reopened && l.Provisional > 0 {
			l.Rows, l.Provisional = l.Rows-l.Provisional, 0
			if l.Rows == 0 && !l.InTotals {
				continue
			}
		}
		earlier = append(earlier, l)
	}
	totals := monitor.SumLosses(earlier, own)
	for i := range totals {
		totals[i].Text = Shorten(totals[i].Text)
	}
	return []Entry{{key, totals}}, state
}

func isClock(l monitor.Loss) bool { return l.Kind == monitor.LossClock }
