package aggregate

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// The blobs of an entry in peerRows.results.
const (
	peerValues  = iota // the result of each call, encoded by columnar.Buffer.Encode
	peerFailure        // the text of an error, or absent
	peerBlobs
)

var errNoPeer = errors.New("aggregate: a row that waits for its peers has lost its state")

// peerRows gives peers, which are rows with the same key and event time, the results of the last peer. Any number of
// rows can have one time, and a batch or a step can end among them. So rows are buffered a second time, until all rows
// that a watermark releases have their results. This state outlasts the epoch only if the watermark takes several
// steps.
type peerRows struct {
	output  *columnar.Schema
	calls   []int // the calls whose results depend on where the window ends
	inputs  int   // the number of columns before the calls'
	rows    *rowbuffer.Rows
	results *statestore.Tables // by key and time

	shared []*columnar.Buffer // by call
	keys   statekey.Builder
	cols   []arrow.Array
	value  []byte
	row    [1]int32
}

func openPeerRows(v *statestore.View, c *computation, output *columnar.Schema, key []int) (p *peerRows, err error) {
	p = &peerRows{output: output, inputs: len(output.Columns) - len(c.calls), shared: verb.NewBuffers(c.columns)}
	for i, k := range c.calls {
		if !isNeighbor(k.function) {
			p.calls = append(p.calls, i)
		}
	}
	columns := slices.Clone(output.Columns)
	for i := range columns {
		columns[i].Type.Nullable = true // the column may be pruned, or its call may have failed
	}
	held, err := columnar.NewSchema(columns...)
	if err != nil {
		return nil, err
	}
	if p.rows, err = rowbuffer.Open(v, peerSpace, held, key); err != nil {
		return nil, err
	}
	p.results, err = v.Paged(peerSpace+1, statestore.Layout{Words: peerBlobs, Blobs: peerBlobs})
	return p, err
}

// address returns the key and time of each row.
func (p *peerRows) address(b *columnar.Batch) *statekey.Builder {
	p.keys.Reset()
	var at [8]byte
	for row := range int32(b.Rows) {
		p.keys.Add(b.Keys.Partition[row], b.Keys.Key(row), binary.BigEndian.AppendUint64(at[:0], uint64(b.EventTime[row])))
	}
	return &p.keys
}

// add buffers a dense, sorted batch of the output, and stores the latest results for each key and time. computed holds
// the batch's results by call, and errs is sorted by row.
func (p *peerRows) add(b *columnar.Batch, computed []*columnar.Buffer, errs []verb.Failure) error {
	results := p.results.At(0)
	slots, err := p.address(b).Upsert(results)
	if err != nil {
		return err
	}
	for row, s := range slots {
		p.value, p.row[0] = p.value[:0], int32(row)
		for _, call := range p.calls {
			p.value = computed[call].Encode(p.value, p.row[:])
		}
		var failure []byte
		for ; len(errs) > 0 && errs[0].Row == int32(row); errs = errs[1:] {
			failure = []byte(errs[0].Cause.Error())
		}
		if err := cmp.Or(results.SetBlob(s, peerValues, p.value), results.SetBlob(s, peerFailure, failure)); err != nil {
			return err
		}
	}
	return p.rows.Add(b)
}

// release is like rowbuffer.Rows.Release. All rows before t must have been added.
func (p *peerRows) release(t int64, fn func(*columnar.Batch, []verb.Failure) error) error {
	err := p.rows.Release(t, func(b *columnar.Batch) error {
		errs, err := p.read(b)
		if err != nil {
			return err
		}
		p.cols = append(p.cols[:0], b.Cols...)
		for _, call := range p.calls {
			p.cols[p.inputs+call] = p.shared[call].Array()
		}
		return fn(&columnar.Batch{Schema: p.output, Cols: p.cols, Rows: b.Rows, EventTime: b.EventTime, Pos: b.Pos, Traces: b.Traces}, errs)
	})
	if err == nil && p.rows.Earliest() == columnar.MaxTime {
		p.results.Drop(0)
	}
	return err
}

// read sets p.shared to the results of b's rows.
func (p *peerRows) read(b *columnar.Batch) (errs []verb.Failure, err error) {
	results := p.results.At(0)
	keys, rows, slots := p.address(b).Args()
	if err := results.Fetch(keys, rows, slots); err != nil {
		return nil, err
	}
	resetAll(p.shared)
	for row, s := range slots {
		if s == 0 {
			return nil, errNoPeer
		}
		values := results.Blob(s, peerValues)
		for _, call := range p.calls {
			if values, err = p.shared[call].Decode(values, 1); err != nil {
				return nil, err
			}
		}
		if failure := results.Blob(s, peerFailure); len(failure) > 0 {
			errs = append(errs, verb.Failure{Row: int32(row), Cause: errors.New(string(failure))})
		}
	}
	return errs, nil
}
