package table

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// storeOnlyRead returns the operators.Plan.Final of a table operator, which stores only the columns that are read.
// reads lists the columns that the operator itself reads. Under Final no rebuild will ask for the other columns, and
// they break no tie, because each row has a position of its own.
func storeOnlyRead(reads []string, create func() *Latest) func(*operators.Plan, []string) {
	return func(p *operators.Plan, wanted []string) {
		p.Columns = [][]string{reads}
		p.New = func() (operators.Operator, error) {
			l := create()
			l.narrow(slices.Concat(reads, wanted))
			return l, nil
		}
	}
}

// narrow makes a new table store only the named columns, and emit rows only from ScanTable.
func (l *Latest) narrow(names []string) {
	others := l.valueColumns
	l.valueColumns, l.valueBuffers = nil, nil
	l.silent, l.unread = true, map[int]*columnar.Constant{}
	for _, c := range others {
		if column := l.out.schema.Columns[c]; slices.Contains(names, column.Name) {
			l.valueColumns, l.valueBuffers = append(l.valueColumns, c), append(l.valueBuffers, l.out.Cols[c])
		} else {
			l.unread[c] = columnar.NewConstant(column.Type, (*columnar.Buffer).AppendNull)
		}
	}
}

// paddedOutput fills the columns that a table has not stored with nulls.
type paddedOutput struct {
	operators.Output
	nulls map[int]*columnar.Constant // by column
}

func (o paddedOutput) Emit(b *columnar.Batch) error {
	c := *b
	c.Cols = slices.Clone(b.Cols)
	for column, nulls := range o.nulls {
		c.Cols[column] = nulls.Array(b.Rows)
	}
	return o.Output.Emit(&c)
}
