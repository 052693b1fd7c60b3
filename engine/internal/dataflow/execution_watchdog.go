package dataflow

import (
	"context"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/stopwatch"
)

// watched puts a goroutine under a watchdog, if its chains run Go code of the user's program, which can hang.
func (ex *Execution) watched(run func(context.Context) error, chains ...*chain) func(context.Context) error {
	var watches []*stopwatch.Task
	for _, c := range chains {
		if c.hasCode {
			watches = append(watches, c.stopwatch)
		}
	}
	if len(watches) == 0 {
		return run
	}
	return func(ctx context.Context) error {
		d := ex.build.env.Progress.Watch(ctx, func() monitor.Activity { return ex.activity(watches) })
		defer d.Stop()
		ex.watchdogs.Store(d, nil)
		return run(ctx)
	}
}

// activity returns the node with a program's code that is busy on one of the clocks.
func (ex *Execution) activity(watches []*stopwatch.Task) monitor.Activity {
	var latest monitor.Activity
	for _, watch := range watches {
		account, since := watch.Busy()
		if n := ex.build.code[account]; n != nil && since >= latest.Since {
			latest = monitor.Activity{Node: n, Since: since}
		}
	}
	return latest
}

// chainsOf returns the chains that a loop runs: a split's chain, or the chains of a changefeed's members.
func (ex *Execution) chainsOf(l *readLoop) (chains []*chain) {
	if len(ex.build.code) == 0 {
		return nil
	}
	for _, s := range ex.splits {
		if s.loop == l {
			chains = append(chains, s.chain)
		}
	}
	return chains
}

// calls returns how many calls of the program's code the tasks have begun.
func (ex *Execution) calls() (sum int64) {
	for d := range ex.watchdogs.Range {
		sum += d.(*monitor.Watchdog).Calls()
	}
	return sum
}

// codeAccounts returns the nodes with a program's code, by the accounts of their time.
func codeAccounts(env Env) map[*stopwatch.Account]*dsl.Node {
	nodes := map[*stopwatch.Account]*dsl.Node{}
	for _, n := range env.Plan.Code() {
		nodes[&env.Progress.Node(n).Time] = n
	}
	return nodes
}
