package dataflow

import (
	"errors"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

func TestTheLimitIsOfEachReading(t *testing.T) {
	column := columnar.NewBuffer(columnar.Type{Kind: columnar.Int64}, 1)
	column.AppendInt64(1)
	row := &connectors.Read{Batch: &columnar.Batch{Rows: 1, Cols: []arrow.Array{column.Array()}}}
	r, source := wholeReading{limit: 20}, &dsl.Node{Name: "users"}
	for i, rd := range []*connectors.Read{row, row, {Complete: 1}, row, row} {
		if err := r.add(source, rd); err != nil || r.open != (rd == row) {
			t.Fatalf("after read %d: open is %v, %v", i, r.open, err)
		}
	}
	if err := r.add(source, row); !errors.Is(err, statestore.ErrMemory) {
		t.Fatalf("got %v", err)
	}
}
