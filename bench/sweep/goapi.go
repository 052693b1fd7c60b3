package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/millrace/millrace"
)

// millraceEnv makes this program millrace, with the operator latest_scores and the command getCommand.
const (
	millraceEnv = "MILLRACE_SWEEP_CHILD"
	getCommand  = "sweep-get"
)

// goAPI is the kind of the cases that need the code in this file.
const goAPI = "go"

var goCases = []sweepCase{
	{kind: goAPI, title: "Get", gap: "12", target: 0.7, divide: 20},
	{
		kind: goAPI, title: "Keyed with a list of 20 rows", gap: "13", runs: "backlog",
		steps: "out: {from: events, latest_scores: {by: [score]}}",
		floor: "all: {from: events, aggregate: {by: [score], window: {last_rows: 20}, compute: {v: sum(qty)}}}\nout: {from: all, map: {score: score, v: v}}",
	},
}

const getPipeline = `
pipeline: totals
sources:
  events: {app: {}, schema: {k: int64, v: int64}}
operators:
  totals: {from: events, aggregate: {by: [k], compute: {v: sum(v)}}}
sinks:
  results: {from: totals, topic: totals}
`

func goTrials(c sweepCase) []trial {
	t := trial{versus: floor, ours: getting("Get"), peer: getting("map"), divide: 1}
	if c.steps != "" {
		t = operatorTrials(c)[0]
	}
	t.name, t.needsGo = "go/"+c.title, true
	return []trial{t}
}

func getting(how string) side {
	return func(ctx context.Context, l *lab, with program, rows int) outcome {
		return l.run(ctx, with.command(getCommand, how, strconv.Itoa(rows), l.newJob()))
	}
}

func actAsMillrace() {
	if len(os.Args) != 5 || os.Args[1] != getCommand {
		registerKeyed()
		millrace.Main()
	}
	calls, _ := strconv.Atoi(os.Args[3]) // else the sum is wrong
	sum, err := sumByGet(os.Args[4], calls, os.Args[2] == "map")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Printf("{\"v\":%d}\n", sum)
}

func registerKeyed() {
	type row struct {
		Shop, Buyer string
		Qty         int64
	}
	type state struct{ Rows []row }
	type result struct{ V int64 }
	millrace.Keyed("latest_scores", func(struct{}) millrace.Process[row, state, result] {
		return millrace.Process[row, state, result]{Row: func(k *millrace.Key[state, result], r row) error {
			k.State.Rows = append(k.State.Rows[max(0, len(k.State.Rows)-19):], r)
			var sum result
			for _, kept := range k.State.Rows {
				sum.V += kept.Qty
			}
			k.Emit(sum)
			return nil
		}}
	})
}

// sumByGet fills a table of an embedded pipeline, and adds up so many of its rows. The floor reads each row only once, into a map.
func sumByGet(dir string, calls int, floor bool) (sum int64, err error) {
	type row struct{ K, V int64 }
	p, err := millrace.Open(getPipeline, millrace.Data(dir))
	if err != nil {
		return 0, err
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- p.Run(ctx) }()
	defer func() {
		stop()
		err = errors.Join(err, <-ended)
	}()
	rows := make([]row, sampleRows)
	for i := range rows {
		rows[i] = row{int64(i), int64(3 * i)}
	}
	if err := millrace.Send(ctx, p, "events", rows...); err != nil {
		return 0, err
	}
	known := map[int64]row{}
	for call := 0; call < calls; {
		key := int64(call % sampleRows)
		if _, cached := known[key]; !cached || !floor {
			found, err := millrace.Get[row](ctx, p, "totals", key)
			if err != nil {
				return 0, err
			}
			if len(found) == 0 { // not committed yet
				time.Sleep(10 * time.Millisecond)
				continue
			}
			known[key] = found[0]
		}
		sum += known[key].V
		call++
	}
	return sum, nil
}
