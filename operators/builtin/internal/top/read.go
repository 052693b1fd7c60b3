package top

import (
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// ReadKey implements operators.KeyReader.
func (l *topTable) ReadKey(partition int32, key []byte, out operators.Output) error {
	return l.scan(table.OneKey(partition, key), out)
}

// ListKeys implements operators.KeyReader.
func (l *topTable) ListKeys(partition int32, from []byte, limit int) ([][]byte, error) {
	return verb.LeastKeys(partition, from, limit, l.groups)
}

// ReadKey implements operators.KeyReader.
func (t *top) ReadKey(partition int32, key []byte, out operators.Output) error {
	at := func(label int64) int64 { return t.windows.End(label) - 1 }
	return t.rows.Peek(partition, key, at, func(b *columnar.Batch, ranks []int64) error { return t.emit(b, ranks, out) })
}

// ListKeys implements operators.KeyReader.
func (t *top) ListKeys(partition int32, from []byte, limit int) ([][]byte, error) {
	return t.rows.Keys(partition, from, limit)
}

// ReadKey implements operators.KeyReader.
func (t *tiedTable) ReadKey(partition int32, key []byte, out operators.Output) error {
	return t.scan(table.OneKey(partition, key), out)
}

// ListKeys implements operators.KeyReader.
func (t *tiedTable) ListKeys(partition int32, from []byte, limit int) ([][]byte, error) {
	return verb.LeastKeys(partition, from, limit, t.groups)
}
