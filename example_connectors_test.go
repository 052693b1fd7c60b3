package millrace_test

import (
	"context"
	"fmt"

	"github.com/millrace/millrace"
)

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
