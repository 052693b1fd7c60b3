package table

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/internal/contract/hints"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

// ExpireField is the key `expire` of the verbs that keep something per key.
var ExpireField = spec.Field{Name: "expire", Type: spec.Duration, Default: "never", Values: []string{"never"}, Min: "1ms", Example: "30d",
	Doc: "[forgets a key](../guide/state.md#expiry) that has had no row for this long, in event time"}

// ExpirySpace is the first state space that an Expiry uses. The operator that owns the Expiry must use only lower
// spaces, and the space of Traces.
const ExpirySpace = 24

// The state spaces of an Expiry. Each of the first two implies further spaces; see rowbuffer.Open.
const (
	aheadSpace = ExpirySpace + iota
	doubtfulSpace
	lastSpace
	dueSpace
)

// WaitingSpaces returns the state spaces in which an Expiry holds rows.
func WaitingSpaces() []uint8 { return []uint8{aheadSpace, doubtfulSpace} }

// ExpiryPlan is a validated `expire` setting. If `expire` is not set, the plan only removes the state that an earlier
// version of the pipeline kept for it.
type ExpiryPlan struct {
	after   int64 // microseconds; 0 means never
	ordered bool
	schema  *columnar.Schema
	key     verb.Key

	byOwnTime bool // a key's newest row by event time is its result; see Expiry

	flags, late []string // see WithFlags
}

// PlanExpiry reads `expire` and completes plan. Set ordered if a key's earlier rows affect its result, so that it
// matters whether the key has expired between two rows.
func PlanExpiry(c *verb.Reader, in operators.PlanInput, key verb.Key, ordered bool, plan *operators.Plan) ExpiryPlan {
	v := c.Get(ExpireField.Name)
	p := ExpiryPlan{after: c.Micros(ExpireField.Name), ordered: ordered, schema: c.Schema, key: key}
	if ordered && in.Tables[0] == nil { // even without `expire`: an earlier version that had it may have left rows waiting
		plan.Holds = p.audit
	}
	switch {
	case p.after == 0:
		return p
	case in.Tables[0] != nil:
		c.Errorf(v.Pos, "table-input", "expire needs event time, which table rows do not have").Hint =
			"set expire on the table itself; the rows that it deletes are then retracted here"
	case !in.EventTime[0]:
		c.Errorf(v.Pos, "event-time", "expire needs event time, but the input has none").Hint = hints.EventTime
	}
	after := spec.DurationText(v.Duration)
	plan.Expires, plan.Combine = true, nil
	plan.Keeps = "each key until the watermark is " + after + " past its last row"
	return p
}

// Expiring is an operator that passes its input to an Expiry, which decides when each row is applied.
type Expiring interface {
	ExpirableState
	// Apply processes rows as if no key expired.
	Apply(b *columnar.Batch, out operators.Output) error
}

// ExpirableState is the state of an operator whose keys can expire.
type ExpirableState interface {
	// Forget deletes all state of some keys, which need not have any.
	Forget(keys *statekey.Builder) error
	// Keys returns the table that has a row for each key.
	Keys() *statestore.Table
}

// Expiry deletes an operator's keys once the watermark is some time, E, past their last row.
//
// That suffices if a key's last row alone decides its result. A total also depends on whether its key has expired
// between two rows, and a partition that lags may still deliver a row that fills the gap. Sorting all rows by time
// would settle that, but would delay every result by the watermark. Instead a row waits only if the answer is in doubt:
//
//  1. A row less than E after its key's last row is applied at once: the key cannot have expired.
//  2. So is a row of an unknown key, if it is less than E ahead of the watermark: no row that is still to
//     come lies E before it.
//  3. Any other row that is E or more ahead waits until it no longer is, and is then classified again.
//  4. The rest wait until the watermark has passed them. They are applied in order, each after its key
//     has expired if the gap is still there.
//
// A row behind its partition's watermark counts as of that watermark, so none is late. But with byOwnTime a key lasts
// until E after the event time of its newest row, whenever that row arrives. So no row waits, and a row that is older
// than an expired row or delete has expired itself.
type Expiry struct {
	ExpiryPlan
	owner Expiring
	times lastTimes
	// ahead and doubtful hold the rows of rules 3 and 4; nil unless the plan is ordered.
	ahead, doubtful *waitingRows

	watermark int64 // the last watermark that was fully processed
	horizon   int64 // E after the watermark that the keys have expired up to

	at               []int64 // by row: its event time, or the watermark if that is later
	now, early, wait []int32
	restarts         map[statestore.Slot]int32 // by key: the row of a batch with which the key restarts after it has expired
	gone             statekey.Builder
}

// Open returns the Expiry of one operator instance, or nil if `expire` is not set and no state of an earlier `expire`
// is left.
func (p ExpiryPlan) Open(ctx *operators.Context, owner Expiring) (e *Expiry, err error) {
	if p.after == 0 {
		if had, err := hasLastTimes(ctx.State); !had {
			return nil, err
		}
	}
	e = &Expiry{ExpiryPlan: p, owner: owner, watermark: operator.SinceEver, horizon: columnar.MinTime, restarts: map[statestore.Slot]int32{}}
	if err := e.times.open(ctx.State, owner); err != nil || !p.ordered {
		return e, err
	}
	if e.ahead, err = openWaiting(ctx, aheadSpace, p); err == nil {
		e.doubtful, err = openWaiting(ctx, doubtfulSpace, p)
	}
	return e, err
}

// Process applies the rows of a batch, or makes them wait.
func (e *Expiry) Process(b *columnar.Batch, out operators.Output) error {
	if e.after == 0 {
		return e.owner.Apply(b, out)
	}
	if err := e.times.begin(); err != nil {
		return err
	}
	if e.byOwnTime {
		return e.admit(b, b.EventTime, out)
	}
	e.at = slices.Grow(e.at[:0], b.Rows)[:b.Rows]
	for i := range b.Selected() {
		e.at[i] = max(b.EventTime[i], e.watermark)
		if b.Before != nil {
			e.at[i] = max(e.at[i], b.Before[i])
		}
	}
	return e.admit(b, e.at, out)
}

// admit applies the rows of b that need not wait, and stores the others. at holds the time that counts for each row.
func (e *Expiry) admit(b *columnar.Batch, at []int64, out operators.Output) error {
	e.now = slices.AppendSeq(e.now[:0], b.Selected())
	if e.byOwnTime {
		cutoff := verb.Cutoff(e.watermark, e.after)
		e.now = slices.DeleteFunc(e.now, func(i int32) bool { return at[i] <= cutoff })
	}
	if e.ordered {
		if err := e.setAside(b, at); err != nil {
			return err
		}
	}
	slots, err := e.times.upsert(b.Keys, e.now, at)
	if err != nil {
		return err
	}
	for j, i := range e.now {
		e.times.raise(slots[j], at[i])
	}
	return e.apply(b, e.now, out)
}

// setAside moves the rows that must wait from e.now to e.ahead or e.doubtful.
func (e *Expiry) setAside(b *columnar.Batch, at []int64) error {
	slots, err := e.times.fetch(b.Keys, e.now)
	if err != nil {
		return err
	}
	rows := e.now
	e.now = e.now[:0]
	e.early = e.early[:0]
	e.wait = e.wait[:0]
	for j, i := range rows {
		switch known := slots[j] != 0; {
		case known && !e.expired(slots[j], at[i]), !known && at[i] < e.horizon:
			e.now = append(e.now, i)
		case at[i] >= e.horizon:
			e.early = append(e.early, i)
		default:
			e.wait = append(e.wait, i)
		}
	}
	if err := e.ahead.add(b, e.early, at); err != nil {
		return err
	}
	return e.doubtful.add(b, e.wait, at)
}

// expired reports whether the key in a slot has expired by the time t, unless it gets another row.
func (e *Expiry) expired(s statestore.Slot, t int64) bool {
	return e.times.of(s) <= verb.Cutoff(t, e.after)
}

func (e *Expiry) apply(b *columnar.Batch, rows []int32, out operators.Output) error {
	if len(rows) == 0 {
		return nil
	}
	return e.owner.Apply(b.Select(rows), out)
}

// Watermark applies the rows that are no longer in doubt, and deletes the keys that have expired. MaxTime
// deletes none, since the input may grow. It can return operators.ErrUnfinished.
func (e *Expiry) Watermark(t int64, out operators.Output) error {
	if e.after == 0 || t <= operator.SinceEver {
		return nil
	}
	if t != columnar.MaxTime {
		if err := e.times.backfill(t); err != nil {
			return err
		}
	}
	err := e.release(t, func(b *columnar.Batch, at []int64) error { return e.applyInOrder(b, at, out) })
	if err != nil || t == columnar.MaxTime {
		return err
	}
	if err := e.times.expire(verb.Cutoff(t, e.after)); err != nil {
		return err
	}
	e.watermark, e.horizon = t, max(t, t+e.after)
	if !e.ordered {
		return nil
	}
	return e.ahead.release(e.horizon, func(b *columnar.Batch, at []int64) error { return e.admit(b, at, out) })
}

// NextDue returns a watermark below which no key expires and no waiting row is applied. e may be nil.
func (e *Expiry) NextDue() int64 {
	if e == nil || e.after == 0 {
		return columnar.MaxTime
	}
	due := verb.DueAt(e.times.earliest, e.after)
	if e.ordered {
		due = min(due, e.doubtful.rows.Earliest(), verb.DueAt(e.ahead.rows.Earliest(), -e.after))
	}
	return due
}

// SearchDue is the exact form of NextDue. e may be nil.
func (e *Expiry) SearchDue(s *forecast.Search) error {
	if e == nil || e.after == 0 {
		return nil
	}
	if e.ordered {
		if err := cmp.Or(e.doubtful.rows.SearchDue(s, 0), e.ahead.rows.SearchDue(s, -e.after)); err != nil {
			return err
		}
	}
	return statekey.SearchListed(s, e.times.due.At(0), e.times.last.At(0), e.after, func(slot statestore.Slot) {
		s.Add(verb.DueAt(e.times.of(slot), e.after))
	})
}

// release calls fn with all waiting rows before t, in order.
func (e *Expiry) release(t int64, fn func(b *columnar.Batch, at []int64) error) error {
	if !e.ordered {
		return nil
	}
	if err := e.ahead.rows.Release(t, e.doubtful.rows.Add); err != nil {
		return err
	}
	return e.doubtful.release(t, fn)
}

// applyInOrder applies rows that are sorted by time, and that no row still to come can precede. If a key expires within
// the batch, its earlier rows are still applied before it is deleted, because they may fail and must then be reported.
func (e *Expiry) applyInOrder(b *columnar.Batch, at []int64, out operators.Output) error {
	rows := slices.AppendSeq(e.now[:0], b.Selected())
	slots, err := e.times.upsert(b.Keys, rows, at)
	if err != nil {
		return err
	}
	clear(e.restarts)
	for j, i := range rows {
		if e.expired(slots[j], at[i]) {
			e.restarts[slots[j]] = i
		}
		e.times.raise(slots[j], at[i])
	}
	e.gone.Reset()
	e.now, e.early = rows[:0], e.early[:0]
	for j, i := range rows {
		first, restarts := e.restarts[slots[j]]
		if i < first {
			e.early = append(e.early, i)
			continue
		}
		e.now = append(e.now, i)
		if restarts && i == first {
			e.gone.Add(b.Keys.Partition[i], b.Keys.Key(i), nil)
		}
	}
	if err := e.apply(b, e.early, out); err != nil {
		return err
	}
	if err := e.owner.Forget(&e.gone); err != nil {
		return err
	}
	return e.apply(b, e.now, out)
}

// Flush must be called at the end of an epoch, before the owner emits its changes. A nil e does nothing.
func (e *Expiry) Flush(out operators.Output) error {
	if e == nil {
		return nil
	}
	e.times.visited = 0
	if e.after == 0 {
		if err := e.removeLeftoverState(out); err != nil && err != operators.ErrUnfinished {
			return err
		}
	}
	if !e.ordered {
		return nil
	}
	if err := e.ahead.rows.Flush(); err != nil {
		return err
	}
	return e.doubtful.rows.Flush()
}

// removeLeftoverState cleans up after `expire` was removed from the pipeline. It applies the rows that still wait, and
// drops the keys' last times.
func (e *Expiry) removeLeftoverState(out operators.Output) error {
	if err := e.release(columnar.MaxTime, func(b *columnar.Batch, _ []int64) error { return e.owner.Apply(b, out) }); err != nil {
		return err
	}
	return e.times.drop()
}
