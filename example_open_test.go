package millrace_test

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace"
)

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
