package rowbuffer

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestSortedListAgainstModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	var list SortedList[int]
	var model []int
	for step := range 500 {
		for range rng.IntN(5) {
			item := step + rng.IntN(50)
			list.Add(item)
			model = append(model, item)
		}
		slices.Sort(model)
		for range min(len(model), rng.IntN(5)) {
			list.DropFirst(cmp.Compare)
			model = model[1:]
		}
		if rng.IntN(3) == 0 && !slices.Equal(list.Items(cmp.Compare), model) {
			t.Fatalf("got %v, want %v", list.Items(cmp.Compare), model)
		}
	}
}

// Promoting a price once moved all later prices of its key.
func TestSortedListDropsInPlace(t *testing.T) {
	var list SortedList[int]
	for i := range 100 {
		list.Add(i)
	}
	last := &list.Items(cmp.Compare)[99]
	list.DropFirst(cmp.Compare)
	if last != &list.Items(cmp.Compare)[98] {
		t.Error("the elements have moved")
	}
}
