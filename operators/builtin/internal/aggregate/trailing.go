package aggregate

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// State spaces of a trailing aggregate. The spaces from table.ExpirySpace on belong to `expire`.
const (
	waitingSpace    = 0
	trailBatchSpace = 1
	trailKeyedSpace = 2  // and the next
	lookaheadSpace  = 4  // and the next two spaces
	peerSpace       = 7  // and the next
	runningSpace    = 32 // followed by the spaces of its elements
)

// history stores what later windows need from the rows that have been emitted, and computes each new row's results.
type history interface {
	table.ExpirableState
	open(v *statestore.View) error
	// prepare must succeed before process is called for a watermark. It can return operators.ErrUnfinished.
	prepare() error
	// process adds a dense, sorted batch and appends each row's results to out. values holds the programs' results.
	// restarts, unless nil, marks the rows whose window has no earlier row, because their key has expired.
	process(b *columnar.Batch, values []arrow.Array, restarts []bool, out trailOutput) error
	// evict is called after all rows before a time have been processed. pause is called instead if only some were.
	evict(now int64) error
	pause(now int64) error
	// flush is called before every epoch ends.
	flush() error
	discard()
}

// trailing runs an aggregate with trailing windows, which emits each input row with the results of its own window. Rows
// are buffered until the watermark passes them, which sorts them by event time. They then wait in the lookahead if the
// window has `next`, and finally enter the history.
type trailing struct {
	verb.NoHooks
	waiting, output *columnar.Schema
	key             []int
	args            []int // by program, and then by flag: its column in waiting
	eval            *verb.Evaluator
	validators      validators
	window          window.Trailing
	pruner          *verb.Pruner
	rows            *rowbuffer.Rows
	compute         *computation
	ahead           *lookahead // nil without next
	peers           *peerRows  // nil without peers
	history         history
	expire          int64 // microseconds; 0 means never
	idle            *table.SortedExpiry

	flag   *columnar.Constant
	cols   []arrow.Array
	values []arrow.Array
	added  []*columnar.Buffer // the computed columns
}

func newTrailing(waiting, output *columnar.Schema, key, args []int, eval *verb.Evaluator, w window.Trailing, expire int64, c *computation) *trailing {
	t := &trailing{waiting: waiting, output: output, key: key, args: args, eval: eval, validators: c.validators(), window: w, expire: expire, compute: c, added: verb.NewBuffers(c.columns)}
	t.flag = table.NewFlag()
	if w.Size > 0 {
		t.history = newTrailHistory(w, c, expire > 0)
	} else {
		t.history = newRunning(c)
	}
	return t
}

// ownColumns names the columns of waiting rows that the operator itself reads.
func ownColumns(waiting *columnar.Schema, key, args []int) (names []string) {
	for _, c := range slices.Concat(key, args) {
		names = append(names, waiting.Columns[c].Name)
	}
	return names
}

func (t *trailing) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("aggregate: opened without state")
	}
	if t.pruner, err = verb.NewPruner(t.waiting, ctx.WantedOf(0), ownColumns(t.waiting, t.key, t.args)); err != nil {
		return err
	}
	if t.rows, err = rowbuffer.Open(ctx.State, waitingSpace, t.pruner.Held, t.pruner.Columns(t.key)); err != nil {
		return err
	}
	counts, err := openCounts(ctx.State)
	if err != nil {
		return err
	}
	if _, waiting := counts.First(); waiting || t.window.Next > 0 { // rows can also remain from an earlier version that called next()
		if t.ahead, err = openLookahead(ctx.State, t.window.Next, t.compute, t.pruner.Held, t.pruner.Columns(t.key), t.pruner.Columns(t.args)); err != nil {
			return err
		}
	}
	if t.window.Peers {
		if t.peers, err = openPeerRows(ctx.State, t.compute, t.output, t.key); err != nil {
			return err
		}
	}
	if t.idle, err = table.OpenSortedExpiry(ctx.State, t.expire, t.history); err != nil {
		return err
	}
	return t.history.open(ctx.State)
}

func (t *trailing) Process(_ int, b *columnar.Batch, out operators.Output) error {
	computed, sel, err := t.eval.Run(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	t.cols = append(append(t.cols[:0], b.Cols...), computed...)
	for range t.compute.flags {
		t.cols = append(t.cols, t.flag.Array(b.Rows))
	}
	if sel = t.validators.run(b, t.arguments(t.cols), sel, out); len(sel) == 0 {
		return nil
	}
	b = b.Select(sel)
	b.Cols = t.cols
	return t.rows.Add(t.pruner.Prune(b))
}

// arguments returns the result of each program, given the columns of waiting rows.
func (t *trailing) arguments(cols []arrow.Array) []arrow.Array {
	t.values = t.values[:0]
	for _, c := range t.args {
		t.values = append(t.values, cols[c])
	}
	return t.values
}

func (t *trailing) Watermark(now int64, out operators.Output) error {
	sorted := verb.Cutoff(now, t.window.Lateness)
	now = verb.Cutoff(sorted, t.window.Next)
	if err := t.history.prepare(); err != nil {
		return err
	}
	err := t.release(sorted, now, func(b *columnar.Batch) error { return t.emit(b, out) })
	if err == nil && t.peers != nil {
		err = t.peers.release(now, func(b *columnar.Batch, errs []verb.Failure) error { return t.send(b, errs, out) })
	}
	switch {
	case errors.Is(err, operators.ErrUnfinished):
		return cmp.Or(t.history.pause(now), err)
	case err != nil:
		return err
	}
	if err := t.history.evict(now); err != nil {
		return err
	}
	return t.idle.Expire(now)
}

// release moves the buffered rows before sorted into the lookahead, if there is one, and calls fn with the rows before
// due. due is at most sorted.
func (t *trailing) release(sorted, due int64, fn func(b *columnar.Batch) error) error {
	if t.ahead == nil {
		return t.rows.Release(due, fn)
	}
	if err := t.rows.Release(sorted, t.ahead.add); err != nil {
		return err
	}
	return t.ahead.release(due, fn)
}

// emit sends a sorted batch downstream, each row with the results of its window.
func (t *trailing) emit(b *columnar.Batch, out operators.Output) error {
	b = t.pruner.Expand(b)
	for _, c := range t.added {
		c.Reset(c.Type)
	}
	inputs := len(t.output.Columns) - len(t.added)
	restarts, err := t.idle.Touch(b)
	if err != nil {
		return err
	}
	var errs []verb.Failure
	err = t.history.process(b, t.arguments(b.Cols), restarts, trailOutput{t.added, func(row int32, call int, cause error) {
		errs = append(errs, verb.Failure{Row: row, Cause: fmt.Errorf("%s: %w", t.output.Columns[inputs+call].Name, cause)})
	}})
	if err != nil {
		return err
	}
	slices.SortStableFunc(errs, func(a, b verb.Failure) int { return cmp.Compare(a.Row, b.Row) })
	t.cols = append(t.cols[:0], b.Cols[:inputs]...)
	for _, c := range t.added {
		t.cols = append(t.cols, c.Array())
	}
	if t.ahead != nil {
		for _, k := range t.ahead.calls {
			t.cols[inputs+k.call] = k.values.Array()
		}
	}
	result := &columnar.Batch{Schema: t.output, Cols: t.cols, Rows: b.Rows, EventTime: b.EventTime, Pos: b.Pos, Traces: b.Traces}
	if t.peers != nil {
		result.Keys = b.Keys
		return t.peers.add(result, t.added, errs)
	}
	return t.send(result, errs, out)
}

// send emits rows of the output, except those that have failed.
func (t *trailing) send(b *columnar.Batch, errs []verb.Failure, out operators.Output) error {
	inputs := len(t.output.Columns) - len(t.added)
	return verb.EmitWhole(b, func(column int) bool { return column < inputs && t.pruner.Lacking(column, b.Cols[column]) }, out, errs...)
}

// NextDue implements operators.Forecaster.
func (t *trailing) NextDue() int64 {
	first := t.rows.Earliest()
	if t.ahead != nil {
		first = min(first, t.ahead.rows.Earliest())
	}
	return verb.DueAt(first, t.window.Lateness+t.window.Next)
}

// SearchDue implements operator.DueSearcher.
func (t *trailing) SearchDue(s *forecast.Search) error {
	delay := t.window.Lateness + t.window.Next
	if err := t.rows.SearchDue(s, delay); err != nil || t.ahead == nil {
		return err
	}
	return t.ahead.rows.SearchDue(s, delay)
}

// EmitsAtBarrier tells the engine whether FlushEpoch may have results.
func (t *trailing) EmitsAtBarrier() bool { return false }

// FlushEpoch implements operators.EpochFlusher.
func (t *trailing) FlushEpoch(operators.Output) error {
	t.idle.Flush()
	err := errors.Join(t.rows.Flush(), t.history.flush())
	if t.ahead != nil {
		err = errors.Join(err, t.ahead.rows.Flush())
	}
	if t.peers != nil {
		err = errors.Join(err, t.peers.rows.Flush())
	}
	return err
}

func (t *trailing) Close() error {
	t.history.discard()
	return nil
}
