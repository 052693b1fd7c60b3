package millrace_test

import (
	"fmt"

	"github.com/millrace/millrace"
)

const risingPrices = `
pipeline: rising_prices
sources:
  quotes: {app: {}, schema: {symbol: string, venue: string, price: float64}}
operators:
  smooth: {from: quotes, ema: {by: [symbol], keep: true, alpha: 0.5, expire: 30d}}
  rising: {from: smooth, filter: price > ema}
sinks:
  out: {from: rising, app: {}}
`

func init() {
	type Config struct{ Alpha float64 }
	type Quote struct{ Price float64 }
	type Level struct {
		Value float64
		Known bool
	}
	type Average struct{ EMA float64 }
	millrace.Keyed("ema", func(c Config) millrace.Process[Quote, Level, Average] {
		return millrace.Process[Quote, Level, Average]{Row: func(k *millrace.Key[Level, Average], q Quote) error {
			if !k.State.Known {
				k.State = Level{q.Price, true}
			}
			k.State.Value += c.Alpha * (q.Price - k.State.Value)
			k.Emit(Average{k.State.Value})
			return nil
		}}
	})
}

func ExampleKeyed_keep() {
	type Quote struct {
		Symbol, Venue string
		Price         float64
	}
	type Rising struct {
		Venue      string
		Price, EMA float64
	}
	rising, err := millrace.Try[Rising](risingPrices, Quote{"ACME", "north", 10}, Quote{"ACME", "south", 20}, Quote{"ACME", "west", 12})
	must(err)
	fmt.Println(rising)
	// Output: [{south 20 15}]
}
