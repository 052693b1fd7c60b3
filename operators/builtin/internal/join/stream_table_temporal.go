package join

import (
	"cmp"
	"errors"

	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// temporalJoin joins each stream row with a table as of the row's event time.
//
// A row is buffered until the table's watermark passes it, and is then released, that is, joined. The time up to which
// rows have been released is stored: a restart resets the watermark, and a late row must not be buffered in a range
// that was already released.
//
// A dated table (see operators.Plan.Dated) begins with all versions that its source holds, so very many rows and
// versions can be due at once. If the versions are on disk, a lookup reads all versions from the table's horizon to the
// lookup's time. So the rows are then joined in order of time, and the horizon moves with them.
type temporalJoin struct {
	verb.NoHooks
	matcher
	versions *table.Versioned

	view                *statestore.View
	rows                *rowbuffer.Rows    // buffered stream rows
	released            *statestore.Tables // release progress, by state partition
	tableWatermark      int64              // the highest that TableWatermark has received
	expectedWatermark   int64              // see ExpectWatermark
	watermarkUnfinished bool               // a watermark call will be repeated, and will join the rows that arrive meanwhile
	saved               int64              // the value of tableWatermark that was last written to released
	releasedAtOpen      map[int32]int64    // the contents of released at Open
	now                 []int32            // rows that need not wait
	wait                []int32
	one                 statekey.Builder
}

func (j *temporalJoin) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("join: opened without state")
	}
	j.view, j.burst.view = ctx.State, ctx.State
	if err := j.versions.Open(ctx.State); err != nil {
		return err
	}
	if err := j.withIndex(func(x *table.Index) error { return x.Open(ctx.State) }); err != nil {
		return err
	}
	if j.rows, err = rowbuffer.Open(ctx.State, waitingSpace, j.schema, j.key); err != nil {
		return err
	}
	if j.released, err = ctx.State.Paged(releasedSpace, statestore.Layout{Words: 1}); err != nil {
		return err
	}
	j.tableWatermark = columnar.MinTime
	j.saved = columnar.MinTime
	j.expectedWatermark = columnar.MinTime
	j.releasedAtOpen = map[int32]int64{}
	left := j.released.At(0)
	for _, p := range ctx.State.Partitions() {
		slot, ok, err := left.FetchKey(p, nil)
		if err != nil {
			return err
		}
		if ok {
			j.releasedAtOpen[p] = int64(left.Words()[slot])
		}
	}
	return nil
}

func (j *temporalJoin) Process(input int, b *columnar.Batch, out operators.Output) error {
	if input != j.stream {
		return j.applyTableChanges(b, func(b *columnar.Batch) error { return j.versions.Apply(b, out) })
	}
	if j.tableWatermark == columnar.MaxTime {
		return j.joinNow(b, out)
	}
	j.now, j.wait = j.now[:0], j.wait[:0]
	for i := range b.Selected() {
		if t := b.EventTime[i]; t < j.tableWatermark || t < j.releasedBefore(b.Keys.Partition[i]) {
			j.now = append(j.now, i)
		} else {
			j.wait = append(j.wait, i)
		}
	}
	if len(j.now) > 0 {
		if err := j.joinNow(b.Select(j.now), out); err != nil {
			return err
		}
	}
	if len(j.wait) == 0 {
		return nil
	}
	return j.rows.Add(b.Select(j.wait))
}

// joinNow joins rows that need not wait for the table. It still buffers the rows for which the burst has no room, and
// all rows while a watermark is unfinished.
func (j *temporalJoin) joinNow(b *columnar.Batch, out operators.Output) error {
	if j.watermarkUnfinished {
		return j.rows.AddDue(b)
	}
	n, err := j.join(b, out)
	if err != nil || n == b.Len() {
		return err
	}
	return j.rows.AddDue(rowsFrom(b, n))
}

func (j *temporalJoin) releasedBefore(partition int32) int64 {
	if t, ok := j.releasedAtOpen[partition]; ok {
		return t
	}
	return columnar.MinTime
}

// Truncate implements operator.Truncater.
func (j *temporalJoin) Truncate(at int64) error { return j.versions.Truncate(at, nil) }

// Reread implements operator.Rereader.
func (j *temporalJoin) Reread(at int64, step *reread.Step, inSource func(string) string) error {
	return j.versions.Reread(step, inSource, func(filter table.KeyFilter) error { return j.versions.Truncate(at, filter) })
}

// ExpectWatermark records the watermark that the inputs have reached, before Watermark can be called with it. The
// engine calls it for a dated table.
func (j *temporalJoin) ExpectWatermark(t int64) { j.expectedWatermark = t }

// TableWatermark implements operator.TableWatcher.
func (j *temporalJoin) TableWatermark(t int64, out operators.Output) error {
	j.tableWatermark = max(j.tableWatermark, t)
	return j.recordUnfinished(j.release(t, out))
}

// recordUnfinished sets j.watermarkUnfinished from err, the result of handling a watermark, and returns err. Only a
// dated table whose versions are on disk turns the flag on.
func (j *temporalJoin) recordUnfinished(err error) error {
	j.watermarkUnfinished = errors.Is(err, operators.ErrUnfinished) && (j.watermarkUnfinished || j.versions.DatedOnDisk())
	return err
}

// release joins the buffered rows before t. It can return operators.ErrUnfinished.
func (j *temporalJoin) release(t int64, out operators.Output) error {
	return j.rows.ReleaseWhile(t, func(b *columnar.Batch) (int, error) {
		if !j.versions.DatedOnDisk() {
			return j.join(b, out)
		}
		switch err := j.versions.Advance(min(j.expectedWatermark, b.EventTime[0])); {
		case errors.Is(err, operators.ErrUnfinished):
			return 0, nil
		case err != nil:
			return 0, err
		}
		return j.join(b, out)
	})
}

// continueBurst joins the rows that wait only because a burst was full.
func (j *temporalJoin) continueBurst(out operators.Output) error {
	if j.index == nil {
		return nil
	}
	return j.release(j.tableWatermark, out)
}

func (j *temporalJoin) Watermark(t int64, out operators.Output) error {
	if j.index != nil || j.watermarkUnfinished {
		if err := j.release(j.tableWatermark, out); err != nil {
			return j.recordUnfinished(err)
		}
	}
	return j.recordUnfinished(j.versions.Advance(t))
}

// SearchDue implements operator.DueSearcher. The offset is -1 because an idle table's watermark is just ahead of its
// stream's watermark.
func (j *temporalJoin) SearchDue(s *forecast.Search) error { return j.rows.SearchDue(s, -1) }

// EmitsAtBarrier tells the engine whether FlushEpoch may have results.
func (j *temporalJoin) EmitsAtBarrier() bool { return j.index != nil }

// FlushEpoch implements operators.EpochFlusher.
func (j *temporalJoin) FlushEpoch(out operators.Output) error {
	left := j.continueBurst(out)
	if left != nil && !errors.Is(left, operators.ErrUnfinished) {
		return left
	}
	return cmp.Or(j.save(), left)
}

// save resets the burst for the next epoch, and writes the release progress, the index and the buffered rows to state.
func (j *temporalJoin) save() error {
	j.burst.bytes = 0
	if j.tableWatermark > j.saved && j.tableWatermark != columnar.MaxTime {
		j.saved = j.tableWatermark
		if err := j.saveProgress(); err != nil {
			return err
		}
	}
	return cmp.Or(j.withIndex((*table.Index).Flush), j.rows.Flush())
}

// saveProgress persists the time up to which rows have been released.
func (j *temporalJoin) saveProgress() error {
	left := j.released.At(0)
	for _, p := range j.view.Partitions() {
		if j.releasedBefore(p) >= j.tableWatermark {
			continue
		}
		slot, err := j.one.UpsertOne(left, p, nil)
		if err != nil {
			return err
		}
		left.Words()[slot] = uint64(j.tableWatermark)
	}
	return nil
}
