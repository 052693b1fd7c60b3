package parquet

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// batchBytes is the size at which a Read ends before its limit.
const batchBytes = 2 << 20

// reader reads the declared columns of a file.
//
// It uses the library's metadata and not its pages, whose sizes it does not bound, and whose values
// would be copied twice more.
type reader struct {
	fetcher *fetcher
	columns []*column // by declared column
	flat    []*column
	nested  []*column
	cursors []*cursor // in the order of their chunks
	fitter  *fit.Fitter
	warning string
	queue   groupQueue
	clone   func() *reader // for the queue

	row     int64
	group   int   // that holds the row, or len(groups)
	inGroup int64 // rows of it before the row
	entered bool  // the cursors stand at the row

	state  nestedRow
	faults []error // by row of the Read; empty if none has one
	kept   []int32
	pos    columnar.Positions
	batch  columnar.Batch
}

// column is a declared column, which is either read or null.
type column struct {
	assembler assembler
	cursor    *cursor // set if it is flat
	out, kept *columnar.Buffer
	null      *columnar.Constant
}

func newReader(in codec.File, schema *columnar.Schema, want []string, cfg spec.Config) (_ codec.FileReader, err error) {
	defer recoverTo(&err)
	f, err := openFile(in)
	if err != nil {
		return nil, err
	}
	return readFile(f, schema, want, cfg)
}

func readFile(f *file, schema *columnar.Schema, want []string, cfg spec.Config) (codec.FileReader, error) {
	r, err := bindReader(f, schema, want, cfg, &workspace{})
	if err != nil {
		return nil, err
	}
	r.clone = func() *reader {
		clone, _ := bindReader(f, schema, want, cfg, &workspace{held: maxHeldBytes - aheadHeldBytes}) // it has succeeded once
		return clone
	}
	return r, r.SeekRow(0)
}

func bindReader(f *file, schema *columnar.Schema, want []string, cfg spec.Config, work *workspace) (_ *reader, err error) {
	r := &reader{fitter: fit.For(cfg), batch: columnar.Batch{Schema: schema, Cols: make([]arrow.Array, len(schema.Columns))}}
	b := binder{work: work, zone: cfg.Values[zoneField.Name].Zone, fitter: r.fitter}
	var faults []error
	for _, c := range schema.Columns {
		var a assembler = nullAssembler{}
		if want == nil || slices.Contains(want, c.Name) {
			a, err = b.column(f.root, schema, c, "")
			faults = append(faults, err)
		}
		r.add(a, c.Type)
	}
	if err := errors.Join(faults...); err != nil {
		return nil, err
	}
	if len(b.absent) > 0 {
		r.warning = "a file lacks columns, which are null in its rows: " + strings.Join(b.absent, ", ")
	}
	r.cursors = slices.SortedStableFunc(slices.Values(b.cursors), func(a, b *cursor) int { return cmp.Compare(a.leaf.column, b.leaf.column) })
	chunks := make([]int, len(r.cursors))
	for i, c := range r.cursors {
		chunks[i] = c.leaf.column
	}
	r.fetcher = newFetcher(f, chunks)
	return r, nil
}

func (r *reader) add(a assembler, t columnar.Type) {
	c := &column{assembler: a, out: columnar.NewBuffer(t, 0), kept: columnar.NewBuffer(t, 0)}
	switch a := a.(type) {
	case nullAssembler:
		c.null = columnar.NewConstant(t, (*columnar.Buffer).AppendNull)
	case scalarAssembler:
		c.cursor, r.flat = a.cursor, append(r.flat, c)
	default:
		r.nested = append(r.nested, c)
	}
	r.columns = append(r.columns, c)
}

// SeekRow implements codec.FileReader. The next Read decodes the row's group up to the row.
func (r *reader) SeekRow(row int64) error {
	r.queue.stop()
	r.row = row
	r.group = 0
	r.inGroup = row
	r.entered = false
	r.passFinishedGroups()
	if row < 0 || r.group == len(r.fetcher.groups) && r.inGroup > 0 {
		return fmt.Errorf("the Parquet file has no row %d", row)
	}
	return nil
}

func (r *reader) passFinishedGroups() {
	for groups := r.fetcher.groups; r.group < len(groups) && r.inGroup >= groups[r.group].Rows; r.group++ {
		r.inGroup, r.entered = r.inGroup-groups[r.group].Rows, false
	}
}

// Read implements codec.FileReader.
func (r *reader) Read(limit int, rowError func(row int64, err error)) (_ *columnar.Batch, err error) {
	defer recoverTo(&err)
	r.passSkippedGroups()
	if r.group == len(r.fetcher.groups) {
		return nil, io.EOF
	}
	r.enqueue(limit)
	if len(r.queue.groups) > 0 {
		limit = r.withinGroup(limit)
	}
	rows := r.takeQueued(limit)
	if rows == 0 {
		if rows, err = r.decode(limit); err != nil {
			return nil, err
		}
	}
	r.finish(rows, rowError)
	r.row += int64(rows)
	return &r.batch, nil
}

// withinGroup limits a number of rows to the rest of the row group.
func (r *reader) withinGroup(rows int) int {
	return int(min(int64(rows), r.fetcher.groups[r.group].Rows-r.inGroup))
}

// decode replaces the columns' values and the faults with those of the next rows.
func (r *reader) decode(limit int) (rows int, err error) {
	defer recoverTo(&err)
	for _, c := range r.columns {
		c.out.Reset(c.out.Type)
	}
	r.faults = r.faults[:0]
	for rows < limit && r.group < len(r.fetcher.groups) && !r.fetcher.skipped[r.group] && size(r.flat)+size(r.nested) < batchBytes {
		n, err := r.step(rows, limit-rows)
		if err != nil {
			return 0, err
		}
		rows += n
	}
	return rows, nil
}

func size(columns []*column) (bytes int) {
	for _, c := range columns {
		bytes += c.out.Bytes()
	}
	return bytes
}

// step appends at most n rows to the first ones of a Read, and returns how many. They lie in one page of
// each flat column.
func (r *reader) step(first, n int) (int, error) {
	if err := r.enter(); err != nil {
		return 0, err
	}
	left := r.fetcher.groups[r.group].Rows - r.inGroup
	n = int(min(int64(n), left))
	for _, c := range r.flat {
		n = min(n, c.cursor.fits(batchBytes/len(r.flat)))
	}
	if len(r.nested) > 0 {
		n = r.readNested(first, n)
	}
	for _, c := range r.flat {
		c.cursor.take(c.out, n, func(i int, err error) { r.fail(first+i, err) })
	}
	for _, c := range r.cursors {
		if c.leaf.rep > 0 && c.rep() > 0 || int64(n) == left && c.more() {
			c.fail(damaged("it has more values than its rows"))
		}
	}
	r.inGroup += int64(n)
	r.passFinishedGroups()
	return n, r.err()
}

func (r *reader) enter() error {
	if r.entered {
		return nil
	}
	for _, c := range r.cursors {
		c.enter(r.fetcher, r.group)
		c.skipRows(r.inGroup)
		if !c.need() {
			return c.err
		}
	}
	r.entered = true
	return nil
}

func (r *reader) err() error {
	for _, c := range r.cursors {
		if c.err != nil {
			return c.err
		}
	}
	return nil
}

// readNested reads at most n rows of the lists and json, and returns how many.
func (r *reader) readNested(first, n int) (rows int) {
	for bytes := 0; rows < n && bytes < batchBytes; rows++ {
		r.state = nestedRow{}
		for _, c := range r.nested {
			c.assembler.read(c.out, &r.state)
		}
		bytes += r.state.bytes
		if r.state.fault != nil {
			r.fail(first+rows, r.state.fault)
		}
	}
	return rows
}

func (r *reader) fail(row int, err error) {
	if missing := row + 1 - len(r.faults); missing > 0 {
		r.faults = append(r.faults, make([]error, missing)...)
	}
	if r.faults[row] == nil {
		r.faults[row] = err
	}
}

// finish makes a batch of the rows that have no fault, and reports the others.
func (r *reader) finish(rows int, rowError func(row int64, err error)) {
	kept, offsets := sized(r.kept, rows)[:0], sized(r.pos.Offset, rows)[:0]
	for i := range rows {
		if i < len(r.faults) && r.faults[i] != nil {
			rowError(r.row+int64(i), r.faults[i])
		} else {
			kept, offsets = append(kept, int32(i)), append(offsets, r.row+int64(i))
		}
	}
	r.kept = kept
	r.pos.Offset = offsets
	r.batch.Rows = len(kept)
	r.batch.Pos = &r.pos
	for i, c := range r.columns {
		switch {
		case c.null != nil:
			r.batch.Cols[i] = c.null.Array(len(r.kept))
		case len(r.kept) < rows:
			c.kept.Reset(c.kept.Type)
			c.kept.Take(c.out, r.kept)
			r.batch.Cols[i] = c.kept.Array()
		default:
			r.batch.Cols[i] = c.out.Array()
		}
	}
}

// Row implements codec.FileReader.
func (r *reader) Row() int64 { return r.row }

// Warning implements codec.Warner.
func (r *reader) Warning() string { return cmp.Or(r.fitter.Epochs.Warning, r.warning) }

// Close implements codec.FileReader.
func (r *reader) Close() error {
	r.queue.stop()
	return nil
}

// errPanic marks a panic on a file's data, which is a fault of ours or of the library.
var errPanic = errors.New("the decoder failed")

func recoverTo(err *error) {
	if cause := recover(); cause != nil {
		*err = damaged("%w: %v", errPanic, cause)
	}
}
