package millrace_test

import (
	"context"
	"fmt"

	"github.com/millrace/millrace"
)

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
