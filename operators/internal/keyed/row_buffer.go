package keyed

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// inputColumn holds the index of a buffered row's input, if there are several inputs. No user's column has a name that
// begins like this.
const inputColumn = "= input"

// rowLayout is the schema of buffered rows. All inputs share one buffer, which merges them by event time. They share
// the key's columns too, and a row has nulls in the other columns of the other inputs.
type rowLayout struct {
	inputs  []Input
	key     []int
	columns []map[int]int // by input and by column of schema: its index in the input
	buffer  rowbuffer.Buffer
}

// newRowLayout returns the layout for the columns that are wanted of the first input; see operators.Context.Wanted.
func (c Config) newRowLayout(wanted []string) *rowLayout {
	l := &rowLayout{inputs: c.Inputs, buffer: rowbuffer.Buffer{Space: rowSpace}}
	for _, in := range c.Inputs {
		l.add(in)
	}
	if c.Keep {
		l.keep(wanted)
	}
	if len(c.Inputs) > 1 {
		l.buffer.Needs = nullable(l.buffer.Needs)
	}
	return l
}

func (l *rowLayout) schema() (*columnar.Schema, error) {
	columns := nullable(l.buffer.Needs)
	if len(l.inputs) > 1 {
		columns = append(columns, columnar.Column{Name: inputColumn, Type: columnar.Type{Kind: columnar.Int64}})
	}
	return columnar.NewSchema(columns...)
}

func nullable(columns []columnar.Column) []columnar.Column {
	columns = slices.Clone(columns)
	for i := range columns {
		columns[i].Type.Nullable = true
	}
	return columns
}

// keep adds the wanted columns that the Handler does not read. They come last, because rows without a position are
// ordered by their values, and the Handler's order should not depend on what is read downstream.
func (l *rowLayout) keep(wanted []string) {
	in := l.inputs[0]
	for _, c := range verb.Kept(in.Schema, wanted, nil) {
		if !in.needs(c.Name) {
			l.columns[0][len(l.buffer.Needs)] = in.Schema.Index(c.Name)
			l.buffer.Needs = append(l.buffer.Needs, c)
		}
	}
}

func (l *rowLayout) add(in Input) {
	first := l.columns == nil
	if first {
		l.key = make([]int, len(in.By.Names))
	}
	indexes := map[int]int{}
	for _, c := range in.columns() {
		next, k := len(l.buffer.Needs), slices.Index(in.By.Names, c.Name)
		if k >= 0 && !first {
			indexes[l.key[k]] = in.Schema.Index(c.Name)
			continue
		}
		if k >= 0 {
			l.key[k] = next
		}
		indexes[next] = in.Schema.Index(c.Name)
		optional := slices.Contains(in.Optional, c.Name)
		if in.Name != "" {
			c = columnar.Column{Name: in.Name + " " + c.Name, Type: c.Type}
		}
		if optional {
			l.buffer.Optional = append(l.buffer.Optional, c.Name)
		}
		l.buffer.Needs = append(l.buffer.Needs, c)
	}
	l.columns = append(l.columns, indexes)
}

// waitingRows holds the rows of an instance until the watermark has passed them.
type waitingRows struct {
	*rowbuffer.Rows
	*rowLayout
	schema  *columnar.Schema
	fillers [][]*columnar.Buffer // by input and by column of schema: the values for a column that the input lacks
	views   []columnar.Batch     // by input
	cols    []arrow.Array
}

func openWaitingRows(v *statestore.View, l *rowLayout) (w *waitingRows, err error) {
	w = &waitingRows{rowLayout: l}
	if w.schema, err = l.schema(); err != nil {
		return nil, err
	}
	for _, in := range l.inputs {
		w.fillers = append(w.fillers, verb.NewBuffers(w.schema.Columns))
		w.views = append(w.views, columnar.Batch{Cols: make([]arrow.Array, len(in.Schema.Columns))})
	}
	w.Rows, err = rowbuffer.Open(v, rowSpace, w.schema, w.key)
	return w, err
}

// put buffers rows of an input.
func (w *waitingRows) put(input int, b columnar.Batch) error {
	w.cols = w.cols[:0]
	for column := range w.schema.Columns {
		if i, has := w.columns[input][column]; has {
			w.cols = append(w.cols, b.Cols[i])
		} else {
			w.cols = append(w.cols, w.filler(input, column, b.Rows))
		}
	}
	b.Schema, b.Cols = w.schema, w.cols
	return w.Add(&b)
}

// filler returns at least n values for a column that an input lacks.
func (w *waitingRows) filler(input, column, n int) arrow.Array {
	values := w.fillers[input][column]
	for values.Len() < n {
		if w.schema.Columns[column].Name == inputColumn {
			values.AppendInt64(int64(input))
		} else {
			values.AppendNull()
		}
	}
	return values.Array()
}

// separate returns a view of the released rows with the schema of each input. If there are several inputs, it also
// returns the input of each row.
func (w *waitingRows) separate(b *columnar.Batch) (views []columnar.Batch, inputs []int64) {
	for input, in := range w.inputs {
		view := &w.views[input]
		cols := view.Cols
		for column, i := range w.columns[input] {
			cols[i] = b.Cols[column]
		}
		*view = *b
		view.Schema, view.Cols = in.Schema, cols
	}
	if len(w.inputs) > 1 {
		inputs = columnar.Int64s(b.Cols[len(b.Cols)-1])
	}
	return w.views, inputs
}
