package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/program/lookup"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/typed"
)

// The test's own lookup replaces the built-in one, which needs a server. go_sum keeps its state in a group's
// words, and go_min in a blob.
func init() {
	var calls atomic.Int64
	verb, err := typed.Lookup("lookup", "", func(_ context.Context, n int64) (int64, error) {
		switch {
		case calls.Add(1)%7 == 0:
			return 0, errors.New("try again")
		case n%4 == 0:
			return 0, lookup.ErrNotFound
		}
		return 2 * n, nil
	})
	err = errors.Join(err, typed.Agg[int64, int64, int64]{
		Add:     func(sum *int64, n int64) { *sum += n },
		Merge:   func(sum *int64, other int64) { *sum += other },
		Result:  func(sum int64) int64 { return sum },
		Retract: func(sum *int64, n int64) { *sum -= n },
	}.Register("go_sum", ""), typed.Agg[int64, []int64, int64]{
		Add:    func(all *[]int64, n int64) { *all = append(*all, n) },
		Merge:  func(all *[]int64, other []int64) { *all = append(*all, other...) },
		Result: slices.Min[[]int64],
		Retract: func(all *[]int64, n int64) {
			i := slices.Index(*all, n)
			*all = slices.Delete(*all, i, i+1)
		},
	}.Register("go_min", ""))
	if err != nil {
		panic(err)
	}
	operators.Register(verb)
}

// A doubling is a lookup that finds twice a number, unless that is a multiple of 4.
type doubling struct{ prefix, column, notFound string }

func (d verbDrawer) lookup() verb {
	d.require(!d.in.table)
	return doubling{d.node, d.column(number), pick(d.drawer, "keep", "drop")}
}

func (l doubling) String() string {
	return fmt.Sprintf("lookup: {with: %s, prefix: %s, not_found: %s}", l.column, l.prefix, l.notFound)
}

func (l doubling) apply(in ...relation) relation {
	added := l.prefix + "lookup"
	return eachRow(in[0], append(slices.Clone(in[0].columns), column{added, number}), in[0].key, func(r row) []row {
		switch n, ok := r.values.get(l.column).(int64); {
		case ok && n%4 != 0:
			return []row{r.with(added, 2*n)}
		case l.notFound == "keep":
			return []row{r.with(added, nil)}
		}
		return nil
	})
}
