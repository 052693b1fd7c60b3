package dsl

import (
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

// TestUpdateTests: each test of testdata/update.yaml expects other rows than the ones that
// come, which are in the following test. The golden file shows what is written.
func TestUpdateTests(t *testing.T) {
	const path = "testdata/update.yaml"
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	g, err := Parse(path, text, testCatalog())
	if err != nil {
		t.Fatal(err)
	}
	var changes []ExpectedRows
	for _, test := range g.Tests {
		came := &test.Script[0].In[0]
		for i := range test.Script[1:] {
			old := &test.Script[1+i].Expect[0]
			c := ExpectedRows{Old: old, New: &columnar.Batch{Schema: came.Batch.Schema, Cols: came.Batch.Cols, Rows: came.Batch.Rows}, Replace: map[int]int{}}
			for row := range max(len(old.Each), came.Batch.Rows) {
				switch {
				case row >= came.Batch.Rows:
					c.Remove = append(c.Remove, row)
				case row >= len(old.Each):
					c.Add = append(c.Add, row)
				default:
					c.Replace[row] = row
				}
			}
			changes = append(changes, c)
		}
	}
	updated, err := UpdateTests(text, changes)
	if err != nil {
		t.Fatal(err)
	}
	golden(t, strings.TrimSuffix(path, ".yaml")+".golden", string(updated))
	again, err := Parse(path, updated, testCatalog())
	if err != nil {
		t.Fatalf("the updated file is refused: %v", err)
	}
	for _, test := range again.Tests {
		came := &test.Script[0].In[0]
		for _, step := range test.Script[1:] {
			got := &step.Expect[0]
			if len(got.Each) != came.Batch.Rows {
				t.Errorf("%s expects %d rows, want %d", test.Name, len(got.Each), came.Batch.Rows)
				continue
			}
			for i, row := range got.Each {
				for _, col := range row.Named {
					if have, want := valueText(got.Batch, i, col), valueText(came.Batch, i, col); have != want {
						t.Errorf("%s: row %d has %s, want %s", test.Name, i, have, want)
					}
				}
			}
		}
	}
}
