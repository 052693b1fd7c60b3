package millrace_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"

	"github.com/millrace/millrace"
)

func ExampleFunc() {
	millrace.Func("is_private", func(ip string) (bool, error) {
		addr, err := netip.ParseAddr(ip)
		return addr.IsPrivate(), err
	})

	type Request struct{ IP string }
	fmt.Println(millrace.Try[Request](`
pipeline: outside
sources:
  requests: {app: {}, schema: {ip: string}}
operators:
  outside: {from: requests, filter: not is_private(ip)}
sinks:
  out: {from: outside, app: {}}
`, Request{"10.0.0.1"}, Request{"192.0.2.1"}))
	// Output: [{192.0.2.1}] <nil>
}

func ExampleFunc_bytes() {
	millrace.Func("from_long", func(b []byte) (int64, error) {
		if len(b) != 8 {
			return 0, fmt.Errorf("a long has 8 bytes, not %d", len(b))
		}
		return int64(binary.BigEndian.Uint64(b)), nil
	})
	millrace.Func("to_long", func(n int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) })

	type Record struct{ K, Value []byte }
	fmt.Println(millrace.Try[Record](`
pipeline: doubled
sources:
  counts: {topic: counts, format: bytes, record: {k: key_bytes}}
operators:
  twice: {from: counts, set: {value: to_long(2 * from_long(value))}}
sinks:
  out: {from: twice, topic: doubled, format: bytes, key: k}
`, Record{[]byte{255}, []byte{0, 0, 0, 0, 0, 0, 0, 200}}))
	// Output: [{[255] [0 0 0 0 0 0 1 144]}] <nil>
}

func ExampleAggregate() {
	millrace.Aggregate("bit_or", millrace.Agg[int64, int64, int64]{
		Add:    func(bits *int64, flags int64) { *bits |= flags },
		Merge:  func(bits *int64, other int64) { *bits |= other },
		Result: func(bits int64) int64 { return bits },
	})
	type Packet struct{ Flags int }
	fmt.Println(millrace.Try[Packet](`
pipeline: flags
sources: {packets: {app: {}, schema: {flags: int64}}}
operators: {seen: {from: packets, aggregate: {compute: {flags: bit_or(flags)}}}}
sinks: {out: {from: seen, app: {}}}
`, Packet{1}, Packet{4}, Packet{5}))
	// Output: [{5}] <nil>
}

const silentDevices = `
pipeline: silent_devices
sources:
  readings: {app: {}, schema: {device: string, celsius: float64, at: timestamp}, event_time: {field: at, out_of_order: 0s, on_silence: advance}}
operators:
  gone: {from: readings, silent: {by: [device], after: 5m, lateness: 10s, expire: 1d}}
sinks:
  alerts: {from: gone, app: {}}
`

func init() {
	type Config struct {
		After time.Duration `doc:"how long a device may be silent"`
	}
	type Reading struct{ Celsius float64 }
	type Seen struct {
		Since   time.Time
		Celsius float64
	}
	millrace.Keyed("silent", func(c Config) millrace.Process[Reading, Seen, Seen] {
		return millrace.Process[Reading, Seen, Seen]{
			Row: func(k *millrace.Key[Seen, Seen], r Reading) error {
				k.State = Seen{k.Time(), r.Celsius}
				k.SetTimer(k.Time().Add(c.After)) // replaces the last one
				return nil
			},
			Timer: func(k *millrace.Key[Seen, Seen]) error {
				k.Emit(k.State)
				k.ClearState()
				return nil
			},
		}
	})
}

func ExampleKeyed() {
	type Row struct {
		Device  string
		Celsius float64
		At      time.Time
	}
	type Alert struct {
		Device  string
		Since   time.Time
		Celsius float64
	}
	at := func(minute int) time.Time { return time.Date(2026, 1, 31, 12, minute, 0, 0, time.UTC) }
	alerts, err := millrace.Try[Alert](silentDevices, Row{"oven", 180, at(0)}, Row{"oven", 210, at(4)}, Row{"oven", 40, at(30)})
	must(err)
	for _, a := range alerts {
		fmt.Println(a.Device, "is silent since", a.Since.Format("15:04"), "at", a.Celsius)
	}
	// Output:
	// oven is silent since 12:04 at 210
	// oven is silent since 12:30 at 40
}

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

const reservations = `
pipeline: reservations
sources:
  orders: {app: {}, schema: {item: string, units: int64}}
  deliveries: {app: {}, schema: {sku: string, boxes: int64, per_box: int64}}
operators:
  stock: {from: {left: orders, right: deliveries}, reserve: {by: [item], right_by: [sku], expire: never}}
sinks:
  answers: {from: stock, app: {}}
`

func init() {
	type Order struct{ Units int }
	type Delivery struct{ Boxes, PerBox int }
	type Answer struct{ Text string }
	millrace.Keyed2("reserve", func(struct{}) millrace.Process2[Order, Delivery, int, Answer] {
		return millrace.Process2[Order, Delivery, int, Answer]{
			Left: func(k *millrace.Key[int, Answer], o Order) error {
				if o.Units > k.State {
					k.Emit(Answer{"sold out"})
					return nil
				}
				k.State -= o.Units
				k.Emit(Answer{"reserved"})
				return nil
			},
			Right: func(k *millrace.Key[int, Answer], d Delivery) error {
				k.State += d.Boxes * d.PerBox
				k.Emit(Answer{"stocked"})
				return nil
			},
		}
	})
}

func ExampleKeyed2() {
	type Order struct {
		Item  string
		Units int
	}
	type Delivery struct {
		SKU           string
		Boxes, PerBox int
	}
	type Answer struct{ Item, Text string }
	ctx := context.Background()
	p, err := millrace.Open(reservations)
	must(err)
	defer p.Close()
	answers := make(chan Answer, 3)
	must(millrace.Subscribe(p, "answers", func(_ context.Context, c millrace.Change[Answer]) error {
		answers <- c.Row
		return nil
	}))
	go p.Run(ctx)
	must(millrace.Send(ctx, p, "deliveries", Delivery{"tent", 2, 3}))
	fmt.Println(<-answers)
	must(millrace.Send(ctx, p, "orders", Order{"tent", 4}, Order{"tent", 3}))
	fmt.Println(<-answers, <-answers)
	// Output:
	// {tent stocked}
	// {tent reserved} {tent sold out}
}

func ExampleLookup() {
	type Visit struct{ IP string }
	type Place struct{ Country string }
	millrace.Lookup("geo", func(ctx context.Context, v Visit) (Place, error) {
		if v.IP == "192.0.2.1" { // a real one would ask a database, with ctx
			return Place{"NZ"}, nil
		}
		return Place{}, millrace.ErrNotFound
	})
	fmt.Println(millrace.Try[struct{ IP, Country string }](`
pipeline: places
sources: {visits: {app: {}, schema: {ip: string}}}
operators: {placed: {from: visits, geo: {not_found: drop, cache_for: 1h}}}
sinks: {out: {from: placed, app: {}}}
`, Visit{"192.0.2.1"}, Visit{"192.0.2.2"}))
	// Output: [{192.0.2.1 NZ}] <nil>
}

func ExampleSink() {
	type Config struct {
		Channel string `doc:"where to post"`
	}
	type Alert struct{ N int }
	millrace.Sink("chat", func(c Config) (millrace.Writer[Alert], error) {
		return millrace.Writer[Alert]{Write: func(_ context.Context, batch []millrace.Change[Alert]) error {
			for _, alert := range batch {
				fmt.Println(c.Channel, alert.Row.N) // a real target can drop repeats by alert.ID()
			}
			return nil
		}}, nil
	})

	p, err := millrace.Open(`
pipeline: alerts
sources:
  alerts: {generate: {rows: 2, fields: [{name: n, kind: sequence}]}}
sinks:
  ops: {from: alerts, chat: {channel: "#ops"}}
`)
	must(err)
	defer p.Close()
	must(p.Run(context.Background()))
	// Output:
	// #ops 0
	// #ops 1
}

func ExampleSource() {
	type Config struct{ Last int }
	type Square struct{ N, Square int }
	millrace.Source("squares", func(_ context.Context, c Config, from int, emit func(int, ...Square) error) error {
		for n := from + 1; n <= c.Last; n++ { // after a restart, from is the last n that was stored
			if err := emit(n, Square{n, n * n}); err != nil {
				return err
			}
		}
		return nil
	})

	p, err := millrace.Open(`
pipeline: squares
sources:
  all: {squares: {last: 3}}
sinks:
  out: {from: all, app: {}}
`)
	must(err)
	defer p.Close()
	squares := make(chan Square, 3)
	must(millrace.Subscribe(p, "out", func(_ context.Context, c millrace.Change[Square]) error {
		squares <- c.Row
		return nil
	}))
	go p.Run(context.Background())
	fmt.Println(<-squares, <-squares, <-squares)
	// Output: {1 1} {2 4} {3 9}
}

const shopTotals = `
pipeline: shop_totals
sources:
  orders: {app: {}, schema: {shop: string, cents: int64}}
operators:
  totals: {from: orders, aggregate: {by: shop, compute: {cents: sum(cents)}}}
sinks:
  changed: {from: totals, app: {}}
`

func ExampleOpen() {
	type Sale struct {
		Shop  string
		Cents int
	}
	ctx := context.Background()
	p, err := millrace.Open(shopTotals) // with millrace.Data(dir), the next Open resumes
	must(err)
	defer p.Close()
	totals := make(chan Sale, 1)
	must(millrace.Subscribe(p, "changed", func(_ context.Context, c millrace.Change[Sale]) error {
		totals <- c.Row
		return nil
	}))
	go p.Run(ctx) // if it fails, so do Send and Get
	must(millrace.Send(ctx, p, "orders", Sale{"berlin", 1200}, Sale{"berlin", 300}))
	fmt.Println(<-totals)
	fmt.Println(millrace.Get[Sale](ctx, p, "totals", "berlin"))
	// Output:
	// {berlin 1500}
	// [{berlin 1500}] <nil>
}

func ExampleTry() {
	type Click struct{ At time.Time }
	type Minute struct {
		WindowStart time.Time
		Clicks      int
	}
	noon := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	minutes, err := millrace.Try[Minute](`
pipeline: per_minute
sources:
  clicks: {app: {}, schema: {at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
  counted: {from: clicks, aggregate: {window: {tumbling: 1m}, compute: {clicks: count()}}}
sinks:
  out: {from: counted, app: {}}
`, Click{noon}, Click{noon.Add(time.Second)}, Click{noon.Add(time.Minute)})
	must(err)
	for _, m := range minutes {
		fmt.Println(m.WindowStart.Format(time.TimeOnly), m.Clicks)
	}
	// Output:
	// 12:00:00 2
	// 12:01:00 1
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
