package workers

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/conformance/cluster"
)

// fault is a way in which a machine fails, and the way in which it returns.
type fault struct {
	name       string
	begin, end func(*cluster.Machine)
}

var (
	kill    = fault{"kill", (*cluster.Machine).Kill, (*cluster.Machine).Relaunch}
	freeze  = fault{"freeze", (*cluster.Machine).Pause, (*cluster.Machine).Resume}
	cutOff  = fault{"cut off", (*cluster.Machine).Disconnect, (*cluster.Machine).Reconnect}
	sigterm = fault{"send SIGTERM to", (*cluster.Machine).Stop, (*cluster.Machine).Relaunch}
	// restart leaves the group no time to notice: the new process takes the old one's place.
	restart = fault{"kill and restart", func(m *cluster.Machine) { m.Kill(); m.Relaunch() }, func(*cluster.Machine) {}}
)

// blow is a fault of so many workers and brokers at once.
type blow struct {
	fault
	workers, brokers int
}

var (
	againstWorkers = []blow{{kill, 1, 0}, {freeze, 1, 0}, {cutOff, 1, 0}, {sigterm, 1, 0}, {restart, 1, 0}}
	againstBrokers = []blow{{kill, 0, 1}, {freeze, 0, 1}, {cutOff, 0, 1}}
	// With three shards, the loss of two workers leaves a survivor with two.
	againstSeveral = []blow{{kill, 1, 1}, {freeze, 1, 1}, {cutOff, 1, 1}, {kill, 2, 0}, {freeze, 2, 0}}
	againstAll     = slices.Concat(againstWorkers, againstBrokers, againstSeveral)
)

func (b blow) String() string {
	return b.name + " " + [][]string{{"", "a broker"}, {"a worker", "a worker and a broker"}, {"two workers"}}[b.workers][b.brokers]
}

// strike makes machines fail, active workers before standbys. They return once results flow without them.
func (tr *trial) strike(b blow) {
	tr.t.Helper()
	var victims []*cluster.Machine
	if b.brokers > 0 {
		tr.awaitInSync()
	}
	if b.workers > 0 {
		active := tr.awaitGroup(tr.workers...)
		standbys := slices.DeleteFunc(slices.Clone(tr.workers), func(m *cluster.Machine) bool { return slices.Contains(active, m) })
		victims = slices.Concat(shuffled(tr, active), standbys)[:b.workers]
	}
	if b.brokers > 0 {
		i := tr.rng.IntN(len(tr.brokers))
		victims = append(victims, tr.brokers[i])
		tr.dialer.avoid(tr.addrs[i])
	}
	tr.step(b.String(), func() {
		for _, m := range victims {
			b.begin(m)
		}
	}, victims...)
	tr.step("the machines return", func() {
		for _, m := range victims {
			b.end(m)
		}
		tr.dialer.avoid("")
	})
}

// roll restarts one worker after the other with tr.file.
func (tr *trial) roll(why string) {
	tr.t.Helper()
	tr.awaitGroup(tr.workers...)
	for _, m := range shuffled(tr, tr.workers) {
		tr.replace(m, why)
	}
}

func (tr *trial) replace(m *cluster.Machine, why string) {
	tr.t.Helper()
	tr.step("restart a worker "+why, func() {
		m.Stop()
		tr.launch(m, tr.file)
		tr.awaitGroup(tr.workers...)
	}, m)
}

// update replaces the pipeline with its next version.
func (tr *trial) update() {
	tr.t.Helper()
	old := tr.results.layout().Version
	tr.file.version++
	tr.roll("with a new version")
	tr.awaitLayout("the new version runs", func(l layout) bool { return l.Version != old && l.Shards == tr.file.workers })
}

// grow starts all workers but the first, which runs already.
func (tr *trial) grow() {
	tr.t.Helper()
	for _, m := range tr.workers[1:] {
		tr.launch(m, tr.file)
	}
	tr.awaitShards()
}

// shrink lowers options.workers.
func (tr *trial) shrink(workers int) {
	tr.t.Helper()
	tr.file.workers = workers
	tr.roll("with fewer workers")
	tr.awaitShards()
}

func (tr *trial) awaitShards() {
	tr.t.Helper()
	tr.awaitLayout(fmt.Sprint("rescale to ", tr.file.workers), func(l layout) bool { return l.Shards == tr.file.workers })
}

func (tr *trial) awaitLayout(name string, wanted func(layout) bool) {
	tr.t.Helper()
	tr.step(name, func() {
		tr.Await("a layout: "+name, func() error {
			if l := tr.results.layout(); !wanted(l) {
				return fmt.Errorf("it is %+v", l)
			}
			return nil
		})
	})
}

func shuffled[T any](tr *trial, all []T) []T {
	all = slices.Clone(all)
	tr.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}
