package main

import (
	"context"
	"fmt"
	"io"

	"github.com/millrace/millrace/bench/internal/events"
	"github.com/millrace/millrace/engine"
)

// This scenario looks for state that grows with the input. A query deduplicates ever new IDs that arrive at a steady
// rate, for 100 s and for 1000 s of event time.

const deduplication = `  o: {sql: {query: "SELECT * FROM \"in\" QUALIFY row_number() OVER (PARTITION BY id ORDER BY at) = 1", expire: %s}}`

// stateLevel is the number of keys in the state after some events, and after ten times as many.
type stateLevel struct {
	Expire string   `json:"expire"`
	Events [2]int   `json:"events"`
	Keys   [2]int64 `json:"state_keys"`
}

func stateLevels(ctx context.Context, b *fixture) error {
	perSecond := max(min(b.rows, 1_000_000)/1000, 1)
	readings := stream{fmt.Sprint("steady-", perSecond), events.Readings{Keys: 10, PerSecond: perSecond}.Append}
	for _, expire := range []string{"10s", "never"} {
		level := stateLevel{Expire: expire, Events: [2]int{100 * perSecond, 1000 * perSecond}}
		for i, n := range level.Events {
			c := comparison{yaml: growingVerb{operators: fmt.Sprintf(deduplication, expire)}.yaml()}
			c.ended = func(s engine.Stats) {
				for _, node := range s.Nodes {
					level.Keys[i] += node.StateKeys
				}
			}
			input, err := b.input(ctx, readings, n)
			if err != nil {
				return err
			}
			out, err := b.output(ctx)
			if err != nil {
				return err
			}
			if err := b.millrace(ctx, c, input, out, n, exactlyOnce); err != nil {
				return err
			}
		}
		b.report.StateLevels = append(b.report.StateLevels, level)
	}
	return nil
}

func printStateLevels(w io.Writer, levels []stateLevel) {
	for _, l := range levels {
		fmt.Fprintf(w, "\ndeduplication with expire: %s has %d keys of state after %d events, and %d after %d\n", l.Expire, l.Keys[0], l.Events[0], l.Keys[1], l.Events[1])
	}
}
