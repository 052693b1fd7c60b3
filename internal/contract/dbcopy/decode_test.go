package dbcopy

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// stored is sampleEvent("a", "b") in version 1.
const stored = "\x01\x00\x00\xc7\x01" + `{"ID":"7","Schema":"s","Name":"t","Columns":[{"ID":1,"Name":"id","Type":"int64"},` +
	`{"ID":3,"Name":"a.b","Type":"string|null"},{"ID":4,"Name":"numbers","Type":"[int64|null]"}],"Key":[0],"Snapshot":1234}` +
	"\x0a" + `{"Kind":3}` + "\x02\x01\x00\x01\x00\x02" +
	"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00" + "\x00\x01\x01ab" + "\x01\x00\x00\x00\x00"

func sampleEvent(texts ...string) Event {
	list, _ := columnar.ParseType("[int64|null]")
	t := &Table{ID: "7", Schema: "s", Name: "t", Key: []int{0}, Snapshot: 1234, Columns: []Column{
		{ID: 1, Name: "id", Type: columnar.Type{Kind: columnar.Int64}},
		{ID: 3, Name: "a.b", Type: columnar.Type{Kind: columnar.String, Nullable: true}},
		{ID: 4, Name: "numbers", Type: list},
	}}
	ids, values := columnar.NewBuffer(t.Columns[0].Type, 0), columnar.NewBuffer(t.Columns[1].Type, 0)
	b := &columnar.Batch{Rows: len(texts), Unchanged: columnar.Cells{{Column: 2}}}
	for i, text := range texts {
		ids.AppendInt64(int64(i))
		values.AppendString(text)
		b.Back = append(b.Back, i == 0)
	}
	b.Schema, _ = t.RowSchema()
	b.Cols = []arrow.Array{ids.Array(), values.Array(), columnar.NullArray(list, len(texts))}
	return Event{Kind: Change, Table: t, Rows: b}
}

func showEvent(e Event) string {
	return fmt.Sprint(e.Kind, string(mustJSON(e.Table)), e.Rows.Cols, e.Rows.Back, e.Rows.Unchanged)
}

func batchOf(piece []byte) *columnar.Batch {
	b := columnar.NewBuffer(Schema.Columns[0].Type, 0)
	b.AppendBytes(piece)
	return &columnar.Batch{Schema: Schema, Cols: []arrow.Array{b.Array()}, Rows: 1}
}

func TestStoredEventIsRead(t *testing.T) {
	got := ""
	for e, err := range new(Decoder).Events(batchOf([]byte(stored))) {
		if err != nil {
			t.Fatal(err)
		}
		got += showEvent(e)
	}
	if want := showEvent(sampleEvent("a", "b")); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLargeRowSpansDeliveries(t *testing.T) {
	var e Encoder
	large := sampleEvent(strings.Repeat("x", 3*pieceBytes))
	e.Add(large)
	pieces, trimmed := e.Batch().Cols[0].(*array.Binary), int64(0)
	delivery := connectors.Delivery{Read: func(_ context.Context, from, to int64) iter.Seq2[connectors.OutboxBatch, error] {
		return func(yield func(connectors.OutboxBatch, error) bool) {
			if from < trimmed {
				yield(connectors.OutboxBatch{}, connectors.ErrOutOfRange)
				return
			}
			for from < to && yield(connectors.OutboxBatch{Batch: batchOf(pieces.Value(int(from))), Offset: from}, nil) {
				from++
			}
		}
	}}
	read := func(from, to int64) (last Event) {
		for event, err := range new(Decoder).Read(t.Context(), delivery, from, to) {
			if err != nil {
				t.Fatal(err)
			}
			last = event
		}
		return last
	}
	for cut := range int64(4) {
		if read(0, cut).Kind != 0 || showEvent(read(cut, 4)) != showEvent(large) {
			t.Errorf("cut at %d: the event is not whole in the second delivery", cut)
		}
	}
	trimmed = 2
	if got := read(2, 4); got.Kind != Suspend || got.Table.Name != "t" {
		t.Errorf("without its beginning the event is %+v", got)
	}
}

func FuzzDecoder(f *testing.F) {
	f.Add([]byte(stored))
	f.Fuzz(func(t *testing.T, piece []byte) {
		for event, err := range new(Decoder).Events(batchOf(piece)) {
			if err != nil {
				return
			}
			var e Encoder
			e.Add(event)
			for _, err := range new(Decoder).Events(e.Batch()) {
				if err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}
