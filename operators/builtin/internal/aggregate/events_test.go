package aggregate

import (
	"math"
	"math/rand/v2"

	"github.com/millrace/millrace/operators/operatortest"
)

// event is an input row of the random tests: the columns of eventSchema.
type event struct {
	ad    any // string or nil
	page  any // int64 or nil
	price any // int64 or nil
	share any // float64 or nil
	at    int64
	split int32
}

const eventSchema = "ad: string|null, page: int64|null, price: int64|null, share: float64|null, seen: timestamp(us), ok: bool"

func (e event) row() operatortest.Row {
	return operatortest.Row{Values: []any{e.ad, e.page, e.price, e.share, e.at, e.at%2 == 0}, At: e.at, Split: e.split}
}

func randomEvents(rng *rand.Rand, n int) []event {
	events := make([]event, n)
	clock := [3]int64{-4_000_000, -4_000_000, -4_000_000}
	pick := func(values ...any) any { return values[rng.IntN(len(values))] }
	for i := range events {
		e := event{split: int32(rng.IntN(3))}
		clock[e.split] += rng.Int64N(200_000)
		e.at = clock[e.split] - rng.Int64N(1_500_000)
		e.ad = pick("a", "b", nil, "", "a\x00b", "a key that is longer than sixteen bytes")
		e.page = pick(int64(1), int64(-1), nil, int64(math.MaxInt64))
		e.price = pick(int64(rng.Uint64()), nil, int64(3), int64(-5), int64(math.MaxInt64)/3)
		e.share = pick(rng.NormFloat64(), nil, math.Exp(rng.NormFloat64()*200), 1e300, -1e300, 0.1, 0.0, math.Copysign(0, -1),
			math.SmallestNonzeroFloat64, math.MaxFloat64)
		if rng.IntN(60) == 0 {
			e.share = pick(math.NaN(), math.Inf(1), math.Inf(-1))
		}
		events[i] = e
	}
	return events
}
