package lookup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	contract "github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/program/gocall"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// aheadPerSlot is how many calls an instance awaits for each that may be in flight. With more than one, a
	// slow call does not leave the other slots idle.
	aheadPerSlot = 4
	// emitBytes is the size of answers at which a part of a batch is emitted.
	emitBytes = 4 << 20
	// slowBatch is half of the shortest time that an epoch's transaction has.
	slowBatch = 30 * time.Second
)

// noAnswer is the call of a row with a null in a required argument.
var noAnswer = &call{err: ErrNotFound}

// operator starts the calls of a batch's rows ahead, and takes their answers in the order of the rows. It
// holds no row beyond Process, so watermarks and barriers need no care.
type operator struct {
	node    *node
	session *session // nil unless it is open
	output  *columnar.Schema

	ctx          context.Context
	env          contract.CallEnv
	logger       *slog.Logger
	hits, misses *operators.Counter
	calls        gocall.Counter

	evals   []*expr.Eval
	args    columnar.Batch
	all     []int // the columns of args
	encoder columnar.KeyEncoder
	keys    columnar.Keys

	batch   *columnar.Batch
	out     operators.Output
	queue   []asked
	taken   int                // of queue
	awaited map[*call]struct{} // the calls in the rest of queue that had not finished
	added   []*columnar.Buffer
	sel     []int32 // the rows whose answers are in added
	cols    []arrow.Array
}

// asked is a row with the call that answers it.
type asked struct {
	row  int32
	call *call
}

func newOperator(n *node, output *columnar.Schema) *operator {
	o := &operator{node: n, output: output, ctx: context.Background(), env: contract.CallEnv{EpochBegan: time.Now}, awaited: map[*call]struct{}{}}
	o.args.Schema = &columnar.Schema{}
	for i, a := range n.Args {
		o.evals, o.all = append(o.evals, a.New()), append(o.all, i)
		o.args.Schema.Columns = append(o.args.Schema.Columns, columnar.Column{Type: a.Type()})
	}
	for _, c := range output.Columns[len(output.Columns)-len(n.Answer.Columns):] {
		o.added = append(o.added, columnar.NewBuffer(c.Type, 0))
	}
	return o
}

// Connect implements contract.Caller.
func (o *operator) Connect(ctx context.Context, env contract.CallEnv) { o.ctx, o.env = ctx, env }

func (o *operator) Open(ctx *operators.Context) (err error) {
	o.logger = ctx.Log()
	o.hits = ctx.Counter("shared_answers")
	o.misses = ctx.Counter("not_found")
	o.session, err = o.node.join(ctx, o.env.Dir)
	return err
}

func (o *operator) Process(_ int, b *columnar.Batch, out operators.Output) error {
	began := time.Now()
	o.batch, o.out = b, out
	defer o.reset()
	if err := o.evaluate(); err != nil || len(o.args.Sel) == 0 {
		return err
	}
	notBefore := o.env.EpochBegan().Add(-o.node.cacheFor)
	for _, row := range o.args.Sel {
		o.ask(row, notBefore)
		for len(o.awaited) >= aheadPerSlot*o.node.concurrency {
			if err := o.takeNext(); err != nil {
				return err
			}
		}
	}
	for o.taken < len(o.queue) {
		if err := o.takeNext(); err != nil {
			return err
		}
	}
	if took := time.Since(began); took > slowBatch {
		o.logger.Warn("the lookup has held the epoch open for long, and may make its transaction time out; raise concurrency", "rows", b.Len(), "took", took.Round(time.Second))
	}
	return o.emit()
}

func (o *operator) reset() {
	clear(o.queue)
	clear(o.awaited)
	o.batch = nil
	o.out = nil
	o.queue = o.queue[:0]
	o.taken = 0
	o.dropAnswers()
}

// evaluate sets args and keys, for the rows on which no argument fails.
func (o *operator) evaluate() error {
	a := &o.args
	a.Cols = a.Cols[:0]
	a.Rows = o.batch.Rows
	a.Sel = slices.AppendSeq(a.Sel[:0], o.batch.Selected())
	for _, eval := range o.evals {
		if len(a.Sel) == 0 {
			return nil
		}
		values, failed, err := eval.Run(o.batch.Select(a.Sel))
		if err != nil {
			return err
		}
		a.Cols = append(a.Cols, values)
		for i := range failed.Len() {
			f := failed.List[i]
			if at, found := slices.BinarySearch(a.Sel, f.Row); found {
				a.Sel = slices.Delete(a.Sel, at, at+1)
				o.out.RowError(o.batch, f.Row, f.Err)
			}
		}
	}
	if len(a.Sel) > 0 {
		o.encoder.Encode(a, o.all, 1, &o.keys)
	}
	return nil
}

// ask queues a row, and starts its call unless one can be shared.
func (o *operator) ask(row int32, notBefore time.Time) {
	for i, a := range o.node.Args {
		if a.Required && o.args.Cols[i].IsNull(int(row)) {
			o.queue = append(o.queue, asked{row, noAnswer})
			return
		}
	}
	c, err := o.session.find(o.keys.Key(row), notBefore), error(nil)
	if c != nil {
		o.hits.Add(1)
	} else if c, err = o.session.start(o.keys.Key(row), notBefore, o.args.Cols, int(row)); err != nil {
		o.out.RowError(o.batch, row, err)
		return
	}
	o.queue = append(o.queue, asked{row, c})
	select {
	case <-c.done:
	default:
		o.awaited[c] = struct{}{}
	}
}

// takeNext waits for the answer of the first row that has none yet.
func (o *operator) takeNext() error {
	row, c := o.queue[o.taken].row, o.queue[o.taken].call
	o.queue[o.taken].call = nil // a batch's answers need not fit in memory together
	o.taken++
	o.calls.Count()
	if _, running := o.awaited[c]; running {
		delete(o.awaited, c)
		select {
		case <-c.done:
		case <-o.ctx.Done():
			return connectors.Transient(fmt.Errorf("no answer yet, and %v", context.Cause(o.ctx)))
		}
	}
	switch {
	case c.err == nil:
		return o.add(row, c.answer)
	case c.outage && isSetup(c.err):
		return c.err
	case c.outage && o.node.onOutage == hold:
		return connectors.Transient(errors.New(c.err.Error())) // the engine must not take the cause for its own
	case c.outage:
		o.out.RowError(o.batch, row, outageError{c.err})
		return nil
	case !errors.Is(c.err, ErrNotFound):
		o.out.RowError(o.batch, row, c.err)
		return nil
	}
	o.misses.Add(1)
	switch o.node.notFound {
	case keep:
		o.padTo(row + 1)
		o.sel = append(o.sel, row)
	case toErrors:
		o.out.RowError(o.batch, row, c.err)
	}
	return nil
}

func (o *operator) add(row int32, answer Answer) (err error) {
	o.padTo(row)
	size := 0
	for _, c := range o.added {
		if answer, err = c.Decode(answer, 1); err != nil {
			return err
		}
		size += c.Bytes()
	}
	o.sel = append(o.sel, row)
	if size < emitBytes {
		return nil
	}
	return o.emit()
}

// padTo fills the added columns with rows that have no answer.
func (o *operator) padTo(rows int32) {
	for _, c := range o.added {
		for c.Len() < int(rows) {
			if c.Type.Nullable {
				c.AppendNull()
			} else {
				c.AppendZero()
			}
		}
	}
}

// emit sends on the rows that were answered since its last call.
func (o *operator) emit() error {
	defer o.dropAnswers()
	if len(o.sel) == 0 {
		return nil
	}
	o.padTo(int32(o.batch.Rows))
	o.cols = append(o.cols[:0], o.batch.Cols...)
	for _, c := range o.added {
		o.cols = append(o.cols, c.Array())
	}
	result := o.batch.Select(o.sel)
	result.Schema, result.Cols = o.output, o.cols
	return o.out.Emit(result)
}

func (o *operator) dropAnswers() {
	o.sel = o.sel[:0]
	for _, c := range o.added {
		c.Reset(c.Type)
	}
}

func (*operator) Timer(int32, []byte, int64, operators.Output) error { return nil }
func (*operator) Watermark(int64, operators.Output) error            { return nil }

func (o *operator) Close() error {
	if s := o.session; s != nil {
		o.session = nil
		s.leave()
	}
	return nil
}

// outageError is the cause of a row that the service has not judged. A rebuild of state refuses to lose such a row.
type outageError struct{ error }

func (outageError) Outage() {}

func (e outageError) Unwrap() error { return e.error }

var _ contract.Caller = (*operator)(nil)
