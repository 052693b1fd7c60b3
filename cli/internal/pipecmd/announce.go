package pipecmd

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
)

// roleEvery is how often a run on a shared log looks whether it is the active worker.
const roleEvery = 100 * time.Millisecond

// announce prints what runs where and, the first time, the console's link. --quiet omits the
// link too, except with --keep-open.
//
// On a log that other workers can share, the group decides who runs the pipeline. There announce
// keeps reporting this worker's role until stop is called.
func (r *runner) announce(g *dsl.Graph, p *engine.Pipeline) (stop func()) {
	f := r.flags
	shared := f.remote.Brokers != "" || f.member
	attrs := []any{"pipeline", g.Name, "brokers", cmp.Or(f.remote.Brokers, r.addr), "data", f.data}
	if !f.quiet {
		event, kept := "running", "data"
		if shared {
			event = "starting"
		}
		if f.remote.Brokers != "" {
			kept = "state"
		}
		r.term.Notify(event, fmt.Sprintf("%s %s; %s; %s in %s", event, g.Name, r.where, kept, f.data), attrs...)
	}
	if r.last == nil && (!f.quiet || f.keepOpen) {
		r.admin.PrintLink(r.term, f.data)
	}
	if g.Options.Workers > 1 && !shared && g.Unspreadable() == "" {
		r.term.Warn("notice", "options.workers asks for several workers, but the built-in log belongs to this one; start `millrace server`, and run each worker with --brokers")
	}
	if f.quiet || !shared {
		return func() {}
	}
	return watchRole(p, func(standby bool) {
		if standby {
			r.term.Notify("standby", fmt.Sprintf("worker %s is standing by: another worker runs %s", r.worker.name, g.Name), attrs...)
		} else {
			r.term.Notify("running", fmt.Sprintf("running %s as worker %s", g.Name, r.worker.name), attrs...)
		}
	})
}

// watchRole calls changed whenever p becomes a standby or the active worker, until stop returns.
func watchRole(p *engine.Pipeline, changed func(standby bool)) (stop func()) {
	var known, was bool
	look := func() {
		status := p.Status()
		standby := status == engine.StatusStandby
		active := status == engine.StatusRunning || status == engine.StatusRebuilding || status == engine.StatusEnded
		if (standby || active) && (!known || standby != was) {
			known, was = true, standby
			changed(standby)
		}
	}
	stopLooking := every(roleEvery, look)
	return func() {
		stopLooking()
		look()
	}
}

// every calls do at each interval until stop returns.
func every(interval time.Duration, do func()) (stop func()) {
	done := make(chan struct{})
	var ticking sync.WaitGroup
	ticking.Go(func() {
		for tick := time.Tick(interval); ; {
			select {
			case <-tick:
				do()
			case <-done:
				return
			}
		}
	})
	return func() {
		close(done)
		ticking.Wait()
	}
}
