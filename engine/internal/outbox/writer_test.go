package outbox

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var textSchema = must(columnar.ParseSchema("n: int64, text: string|null"))

// texts returns rows that are numbered from 0. An empty text is null.
func texts(all ...string) *columnar.Batch {
	cols := newBuffers(textSchema)
	for i, text := range all {
		if cols[0].AppendInt64(int64(i)); text == "" {
			cols[1].AppendNull()
		} else {
			cols[1].AppendString(text)
		}
	}
	return &columnar.Batch{Schema: textSchema, Rows: len(all), Cols: []arrow.Array{cols[0].Array(), cols[1].Array()}}
}

// topic keeps the records of each partition, up to a size.
type topic struct {
	connectors.LogWriter
	maxBytes int
	records  map[int32][][]byte
}

func (l *topic) Append(_ string, partition int32, _ int64, _, value []byte) error {
	if len(value) > l.maxBytes {
		return errors.Join(connectors.ErrRecordRefused, client.ErrRecordTooLarge)
	}
	if l.records != nil {
		l.records[partition] = append(l.records[partition], bytes.Clone(value))
	}
	return nil
}

func testWriter(p connectors.OutboxPlan, key ...spec.Value) *writer {
	b := &box{node: &dsl.Node{Schema: textSchema, Key: key}, plan: &p, schema: must(columnar.NewSchema(slices.Concat(textSchema.Columns, p.Extra)...))}
	for i := range max(p.Writers, 1) {
		b.partitions = append(b.partitions, &partition{id: client.TopicPartition{Partition: int32(i)}})
	}
	return must(newWriter(b))
}

// written writes a batch, and returns the rows of each record of each partition, and the rows that failed.
func written(t *testing.T, w *writer, maxBytes int, b *columnar.Batch) (records map[int32][]string, failed []int32) {
	out, d := &topic{maxBytes: maxBytes, records: map[int32][][]byte{}}, newDecoder(w.box.schema)
	if err := w.Write(b, out, func(row int32, _ error) { failed = append(failed, row) }); err != nil {
		t.Fatal(err)
	}
	records = map[int32][]string{}
	for partition, values := range out.records {
		for _, value := range values {
			records[partition] = append(records[partition], show(must(d.decode(value))))
		}
	}
	return records, failed
}

// show returns rows with at most 6 characters of each value. A delete begins with "-".
func show(b *columnar.Batch) string {
	var rows []string
	for i := range b.Rows {
		row := ""
		if b.Back != nil && b.Back[i] {
			row = "-"
		}
		for _, c := range b.Cols {
			row += fmt.Sprintf("%.6s", c.ValueStr(i))
		}
		rows = append(rows, row)
	}
	return strings.Join(rows, " ")
}

func TestRecordsHoldWholeRows(t *testing.T) {
	b := texts("a", "", "c", strings.Repeat("d", 100), "e", "f", "g")
	b.Back = []bool{1: true, 6: false}
	got, failed := written(t, testWriter(connectors.OutboxPlan{MaxRows: 2}), 50, b.Select([]int32{0, 1, 3, 4, 5, 6}))
	if want := []string{"0a -1(null)", "4e", "5f 6g"}; !slices.Equal(got[0], want) || !slices.Equal(failed, []int32{3}) {
		t.Errorf("the records are %q, want %q; the rows %v failed", got[0], want, failed)
	}
	large := strings.Repeat("x", recordBytes/2)
	if got, _ := written(t, testWriter(connectors.OutboxPlan{}), 4*recordBytes, texts(large, large, large+large+large)); len(got[0]) != 3 {
		t.Errorf("large rows are in the records %q", got[0])
	}
}

func TestPartitions(t *testing.T) {
	w := testWriter(connectors.OutboxPlan{Writers: 3}, spec.Value{Text: "text"})
	// Rows that wait rely on this assignment, so it must not change.
	if got, _ := written(t, w, 1000, texts("a", "b", "c", "a", "d", "b")); fmt.Sprint(got) != "map[0:[1b 2c 5b] 1:[0a 3a] 2:[4d]]" {
		t.Errorf("by key the partitions hold %v", got)
	}
	w, all := testWriter(connectors.OutboxPlan{Writers: 3}), map[int32]bool{}
	for range 3 {
		got, _ := written(t, w, 1000, texts("a", "b"))
		for partition := range got {
			all[partition] = true
		}
	}
	if len(all) != 3 {
		t.Errorf("three batches without a key went to the partitions %v", all)
	}
}

// repeatText adds the column text once more, and fails where it is null.
type repeatText struct{}

func (repeatText) Extend(b *columnar.Batch, rowError func(int32, error)) ([]arrow.Array, error) {
	for row := range b.Selected() {
		if b.Cols[1].IsNull(int(row)) {
			rowError(row, errors.New("null"))
		}
	}
	return b.Cols[1:], nil
}

func TestExtraColumns(t *testing.T) {
	w := testWriter(connectors.OutboxPlan{
		Extra:       must(columnar.ParseSchema("again: string")).Columns,
		NewExtender: func() (connectors.Extender, error) { return repeatText{}, nil },
	})
	if got, failed := written(t, w, 1000, texts("a", "", "c")); !slices.Equal(got[0], []string{"0aa 2cc"}) || !slices.Equal(failed, []int32{1}) {
		t.Errorf("the records are %q, and the rows %v failed", got[0], failed)
	}
}

func BenchmarkWrite(b *testing.B) {
	rows, w, out := texts(slices.Repeat([]string{"twelve bytes"}, 4096)...), testWriter(connectors.OutboxPlan{}), &topic{maxBytes: recordBytes}
	b.ReportAllocs()
	for b.Loop() {
		if err := w.Write(rows, out, nil); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed())/float64(b.N*rows.Rows), "ns/row")
}
