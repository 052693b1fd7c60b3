package aggregate

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// lookahead computes next(). It receives rows in order, and holds each row until the watermark is the window's `next`
// past it.
//
// A row could leave as soon as its successor is known, but rows of different keys would then overtake each other. So
// all rows wait equally long. Meanwhile each row has a sequence number within its key, and a mailbox under that number:
// a state entry into which later rows put their values.
//
//	counts     key         -> the last number, how many rows wait
//	mailboxes  key, number -> the row's event time; a blob for each call, absent until a value comes
//
// A key has a count exactly while some of its rows wait, and a row has a mailbox exactly while it waits.
type lookahead struct {
	bound             int64
	calls             []nextCall
	schema            *columnar.Schema // of the rows, followed by their number
	rows              *rowbuffer.Rows
	counts, mailboxes *statestore.Tables

	numbers *columnar.Buffer
	cols    []arrow.Array
	keys    statekey.Builder
	slots   []statestore.Slot
	all     []int32
	value   []byte
}

// nextCall is a call of next.
type nextCall struct {
	call, distance int
	arg            int // its column in the rows
	values         *columnar.Buffer
}

// The words of a key's entry in lookahead.counts.
const (
	lastNumber = iota
	waitingRows
	countWords
)

const mailboxSpace = lookaheadSpace + 2

var errNoMailbox = errors.New("aggregate: a row that waits for the next one has lost its state")

// openLookahead opens a lookahead for rows of a schema. key lists the key columns, and args has the column of each
// program's result.
func openLookahead(v *statestore.View, bound int64, c *computation, schema *columnar.Schema, key, args []int) (l *lookahead, err error) {
	l = &lookahead{bound: bound, numbers: columnar.NewBuffer(columnar.Type{Kind: columnar.Int64}, 0)}
	for i, k := range c.calls {
		if k.function == nextFunction {
			l.calls = append(l.calls, nextCall{call: i, distance: k.distance, arg: args[k.arg], values: columnar.NewBuffer(k.plan.Result, 0)})
		}
	}
	number := columnar.Column{Name: freeName("= row number", schema), Type: l.numbers.Type}
	if l.schema, err = columnar.NewSchema(append(slices.Clone(schema.Columns), number)...); err != nil {
		return nil, err
	}
	if l.rows, err = rowbuffer.Open(v, lookaheadSpace, l.schema, key); err != nil {
		return nil, err
	}
	if l.counts, err = openCounts(v); err != nil {
		return nil, err
	}
	l.mailboxes, err = v.Paged(mailboxSpace, mailboxLayout(len(l.calls)))
	return l, err
}

func openCounts(v *statestore.View) (*statestore.Tables, error) {
	return v.Paged(lookaheadSpace+1, statestore.Layout{Words: countWords})
}

func mailboxLayout(calls int) statestore.Layout {
	return statestore.Layout{Words: 1 + calls, Blobs: calls}
}

// add buffers a dense, sorted batch, and delivers its values to the earlier rows that wait for them.
func (l *lookahead) add(b *columnar.Batch) error {
	counts, err := l.countsOf(b)
	if err != nil {
		return err
	}
	l.numbers.Reset(l.numbers.Type)
	for _, s := range l.slots {
		w := counts.Words()[s:]
		w[lastNumber]++
		w[waitingRows]++
		l.numbers.AppendInt64(int64(w[lastNumber]))
	}
	mailboxes := l.mailboxes.At(0)
	own, err := l.address(b, l.numbers.I64, 0).Upsert(mailboxes)
	if err != nil {
		return err
	}
	for row, s := range own {
		mailboxes.Words()[s] = uint64(b.EventTime[row])
	}
	for i := range l.calls {
		if err := l.deliver(b, i); err != nil {
			return err
		}
	}
	l.cols = append(append(l.cols[:0], b.Cols...), l.numbers.Array())
	numbered := *b
	numbered.Schema, numbered.Cols = l.schema, l.cols
	return l.rows.Add(&numbered)
}

// countsOf sets l.slots to the count of each row's key.
func (l *lookahead) countsOf(b *columnar.Batch) (*statestore.Table, error) {
	counts := l.counts.At(0)
	l.all, l.slots = statekey.Iota(l.all, b.Rows), slices.Grow(l.slots[:0], b.Rows)[:b.Rows]
	return counts, counts.Upsert((*statestore.Keys)(b.Keys), l.all[:b.Rows], l.slots)
}

// address returns, for each row of b, the key of the mailbox whose number is the row's number minus before.
func (l *lookahead) address(b *columnar.Batch, numbers []int64, before int) *statekey.Builder {
	l.keys.Reset()
	var suffix [8]byte
	for row := range int32(b.Rows) {
		l.keys.Add(b.Keys.Partition[row], b.Keys.Key(row), binary.BigEndian.AppendUint64(suffix[:0], uint64(numbers[row]-int64(before))))
	}
	return &l.keys
}

// deliver puts the values of the i-th call into the mailboxes of earlier rows.
func (l *lookahead) deliver(b *columnar.Batch, i int) error {
	k, mailboxes := &l.calls[i], l.mailboxes.At(0)
	keys, rows, earlier := l.address(b, l.numbers.I64, k.distance).Args()
	if err := mailboxes.Fetch(keys, rows, earlier); err != nil {
		return err
	}
	k.values.Reset(k.values.Type)
	k.values.Gather(b.Cols[k.arg], nil)
	for row, s := range earlier {
		if s == 0 || b.EventTime[row]-int64(mailboxes.Words()[s]) > l.bound {
			continue
		}
		l.value = k.values.Encode(l.value[:0], rows[row:row+1])
		if err := errors.Join(mailboxes.Modify(s), mailboxes.SetBlob(s, i, l.value)); err != nil {
			return err
		}
	}
	return nil
}

// release is like rowbuffer.Rows.Release. During a call of fn, the values of l.calls hold the results of next() for
// fn's batch.
func (l *lookahead) release(t int64, fn func(b *columnar.Batch) error) error {
	return l.rows.Release(t, func(b *columnar.Batch) error {
		last := len(b.Cols) - 1
		l.numbers.Reset(l.numbers.Type)
		l.numbers.Gather(b.Cols[last], nil)
		if err := l.collect(b); err != nil {
			return err
		}
		if err := l.uncount(b); err != nil {
			return err
		}
		bare := *b
		bare.Cols = b.Cols[:last]
		return fn(&bare)
	})
}

// collect reads and removes the mailboxes of b's rows.
func (l *lookahead) collect(b *columnar.Batch) error {
	mailboxes := l.mailboxes.At(0)
	keys, rows, own := l.address(b, l.numbers.I64, 0).Args()
	if err := mailboxes.Fetch(keys, rows, own); err != nil {
		return err
	}
	if slices.Contains(own, 0) {
		return errNoMailbox
	}
	for i, k := range l.calls {
		k.values.Reset(k.values.Type)
		for _, s := range own {
			if err := aggfunc.AppendEncoded(k.values, mailboxes.Blob(s, i)); err != nil {
				return err
			}
		}
	}
	return removeAll(mailboxes, own)
}

// uncount records that b's rows no longer wait.
func (l *lookahead) uncount(b *columnar.Batch) error {
	counts, err := l.countsOf(b)
	if err != nil {
		return err
	}
	for _, s := range l.slots {
		waiting := &counts.Words()[s+waitingRows]
		if *waiting--; *waiting > 0 {
			continue
		}
		if err := counts.Remove(s); err != nil {
			return err
		}
	}
	return nil
}
