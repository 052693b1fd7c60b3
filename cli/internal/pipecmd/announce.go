package pipecmd

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/wait"
)

// roleEvery is how often a run on a shared log looks at this worker's role. A folder has many to look at.
const roleEvery, folderRoleEvery = 100 * time.Millisecond, time.Second

// announce prints what runs where and, the first time, the console's link. --quiet omits the
// link too, except with --keep-open.
//
// On a log that other workers can share, the group decides who runs what. There announce
// keeps reporting this worker's role until stop is called, which reports whether other workers had shares.
func (r *runner) announce(g *dsl.Graph, p *engine.Pipeline, worker string) (stop func() (hadShares bool)) {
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
	r.printLink()
	if console := r.admin.Address(); console != "" && len(g.Charts) > 0 && !f.quiet {
		link := console + "/#/pipelines/" + g.Name + "?view=dashboard"
		r.term.Notify("dashboard", "dashboard at "+link, "pipeline", g.Name, "url", link)
	}
	if g.Options.Workers > 1 && !shared && g.Unspreadable() == "" {
		r.term.Warn("notice", r.about(g.Name, "options.workers asks for several workers, but the built-in log belongs to this one; start `millrace server`, and run each worker with --brokers"))
	}
	if f.quiet || !shared {
		return func() bool { return false }
	}
	was := ""
	hadShares := false
	interval := roleEvery
	if f.folder {
		interval = folderRoleEvery
	}
	stopWatching := watchRole(p, interval, func(role engine.Role) {
		hadShares = hadShares || role.Of > 1 || role.Why != ""
		if len(role.Shards) == 0 && role.Why == "" && (hadShares || g.Options.Workers > 1) {
			return // it is between two roles, or leaving
		}
		if event, text := describeRole(g, worker, role); text != was {
			was = text
			if event == "standby" {
				text = r.about(g.Name, text)
			}
			r.term.Notify(event, text, attrs...)
		}
	})
	return func() bool {
		stopWatching()
		return hadShares
	}
}

// printLink prints the console's link, unless it has already.
func (r *runner) printLink() {
	if f := r.flags; !f.quiet || f.keepOpen {
		r.linked.Do(func() { r.admin.PrintLink(r.term, f.data) })
	}
}

// describeRole returns the message about a worker's role.
func describeRole(g *dsl.Graph, worker string, role engine.Role) (event, text string) {
	switch {
	case len(role.Shards) == 0:
		return "standby", fmt.Sprintf("worker %s is standing by: %s", worker, cmp.Or(role.Why, "another worker runs "+g.Name))
	case role.Of == 1:
		return "running", fmt.Sprintf("running %s as worker %s", g.Name, worker)
	}
	return "running", fmt.Sprintf("running %s as worker %s, with %s", g.Name, worker, describeShare(role))
}

// describeShare returns "shard 1 of 3" or "shards 0, 2 of 3".
func describeShare(role engine.Role) string {
	numbers := make([]string, len(role.Shards))
	for i, shard := range role.Shards {
		numbers[i] = strconv.Itoa(shard)
	}
	noun := "shards"
	if len(numbers) == 1 {
		noun = "shard"
	}
	return fmt.Sprintf("%s %s of %d", noun, strings.Join(numbers, ", "), role.Of)
}

// watchRole keeps passing p's role to seen, until stop returns. A worker has no role
// while it starts, or loads the state of a shard.
func watchRole(p *engine.Pipeline, interval time.Duration, seen func(engine.Role)) (stop func()) {
	look := func() {
		status, role := p.Status(), p.Role()
		standby := len(role.Shards) == 0 && (status == engine.StatusStandby || status == engine.StatusStarting && role.Why != "")
		active := len(role.Shards) > 0 && (status == engine.StatusRunning || status == engine.StatusRebuilding)
		if status == engine.StatusEnded { // it has left the group
			active, role = true, engine.Role{Shards: []int{0}, Of: 1}
		}
		if standby || active {
			seen(role)
		}
	}
	stopLooking := every(interval, look)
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
		for {
			select {
			case <-time.After(wait.ToTick(interval)):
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
