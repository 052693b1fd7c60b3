package lake

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
)

func TestSorterGroupsAnyNumberOfFoldersInLevelMemory(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	const records, rows, folders = 170, 4000, 20_000
	folderOf := func(n int64) string { return fmt.Sprintf("k=%d/", n*7919%folders) }
	schema, _ := columnar.ParseSchema("n: int64")
	s := NewSorter(schema)
	defer s.Close()
	for offset := range int64(records) {
		numbers, names, all := columnar.NewBuffer(idType, rows), columnar.NewBuffer(columnar.Type{Kind: columnar.String}, rows), []int32(nil)
		for row := range int64(rows) {
			numbers.AppendInt64(offset*rows + row)
			names.AppendString(folderOf(offset*rows + row))
			all = append(all, int32(row))
		}
		if err := s.Add(offset, []arrow.Array{numbers.Array()}, names.Array().(*array.String), all); err != nil {
			t.Fatal(err)
		}
		if len(s.folders) > runBytes/folderBytes {
			t.Fatalf("a run has %d folders", len(s.folders))
		}
	}
	var order []string
	total := 0
	err := s.Merge(func(folder string, batches Batches) error {
		order = append(order, folder)
		last := int64(-1)
		return batches(func(b *columnar.Batch, id RowIDs) error {
			for row, n := range columnar.Int64s(b.Cols[0]) {
				if at := id(int32(row)); n <= last || folderOf(n) != folder || at.Offset*rows+int64(at.Row) != n {
					return fmt.Errorf("%s has row %d after %d, with the ID %v", folder, n, last, at)
				}
				last, total = n, total+1
			}
			return nil
		})
	})
	if err != nil || total != records*rows || len(order) != folders || !slices.IsSorted(order) || s.runs.Count() < 2 {
		t.Errorf("%d rows in %d folders from %d runs: %v", total, len(order), s.runs.Count(), err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if left, _ := os.ReadDir(os.TempDir()); len(left) > 0 {
		t.Errorf("left %v", left)
	}
}
