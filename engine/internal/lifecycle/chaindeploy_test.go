package lifecycle

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

// A badDeploy runs a pipeline with a fault in one node, while rows arrive. The user then restores the file, and runs
// `millrace pipeline rewind --downstream`. The model knows only the right file.
type badDeploy struct {
	node     string
	misdates bool // the fault is in the time column, if the node computes one for a topic
	inflow
	meanwhile chainStep     // nil if nothing else happens before the rewind
	restarts  bool          // the right file runs before the rewind
	margin    time.Duration // by which the rewind goes further back than the deploy
	killedAt  int           // the step at which a first attempt is killed; 0 if there is none
}

func (b badDeploy) sending(rows []record) chainStep {
	b.rows = rows
	return b
}

func (b badDeploy) play(w *chainWorld) {
	file := w.chain.fileOf[b.node]
	files := w.chain.downstreamOf(file)
	spoiled, spoils := b.spoil(w.chain)
	if !spoils || !w.canRewind(files) {
		b.inflow.play(w)
		return
	}
	w.awaitRunning(files)
	w.checkSafety()
	s := w.stages[file]
	w.stopFile(file)
	time.Sleep(time.Millisecond) // so that the earlier records have earlier timestamps
	to := time.Now().Add(-b.margin)
	s.text = spoiled.yaml(file)
	n, _ := spoiled.node(b.node)
	w.tell(time.Now(), "%s is deployed with\n%s", s.name, operatorYAML(n))
	s.start()
	b.inflow.play(w)
	time.Sleep(inFlight)
	if b.meanwhile != nil {
		b.meanwhile.play(w)
	}
	w.stopFile(file)
	s.text = w.chain.yaml(file)
	w.tell(time.Now(), "%s has its right file again", s.name)
	if b.restarts {
		s.start()
		time.Sleep(time.Second)
	}
	w.tell(time.Now(), "%s is rewound to %s, with --downstream", s.name, to.UTC().Format(time.RFC3339Nano))
	if b.killedAt > 0 {
		err := w.attemptRewindDownstream(file, to, b.killedAt)
		w.tell(time.Now(), "an attempt that is killed at step %d returns %v", b.killedAt, err)
	}
	err := w.attemptRewindDownstream(file, to, 0)
	for began := time.Now(); err != nil && strings.Contains(err.Error(), "runs version") && time.Since(began) < dueTime; {
		time.Sleep(sessionTimeout) // until then a killed worker seems to run the bad file
		err = w.attemptRewindDownstream(file, to, 0)
	}
	if err != nil {
		w.fail(newViolation("a rewind fails", "%v", err))
	}
	w.tell(time.Now(), "the rewind is done")
	w.noteRewind(files)
	w.excuseLateRows()
	s.start()
}

// spoil returns the chain with the fault, or false if the node cannot have one that keeps all state.
// An operator stores only the columns that are needed, so the fault reads no others.
func (b badDeploy) spoil(c chain) (chain, bool) {
	i := slices.IndexFunc(c.nodes, func(n node) bool { return n.name == b.node })
	if i < 0 {
		return c, false
	}
	c = c.clone()
	switch v := c.nodes[i].verb.(type) {
	case filter:
		c.nodes[i].verb = filter{expr{"v", "<=", int64(3)}}
	case set:
		c.nodes[i].verb = set{"v", expr{"v", "+", int64(100)}}
	case shaped:
		if b.misdates && slices.Contains(c.sinksOf(c.fileOf[b.node]), b.node) {
			v.at += ` + duration("1m")`
		} else {
			v.addend = slices.Repeat(v.addend, 2)
		}
		c.nodes[i].verb = v
	default:
		return c, false
	}
	return c, true
}

// computesVersions reports whether the sink of a table writes the versions for a join by time. A rewind sets that sink
// back without the times of its changes, so it needs consent, and no law holds for it.
func (c chain) computesVersions() bool {
	return slices.ContainsFunc(c.nodes, func(n node) bool {
		v, has := n.verb.(versions)
		return has && v.computed && c.readersOf(n.name) != nil
	})
}

// awaitRunning waits until the log knows some pipelines, since a rewind cannot find a reader that has never run.
func (w *chainWorld) awaitRunning(files []int) {
	for _, file := range files {
		launch{file: file}.play(w)
	}
	isRunning := func(k *worker) bool { return k.pipeline.Status() == engine.StatusRunning }
	began := time.Now()
	for _, file := range files {
		for !slices.ContainsFunc(w.stages[file].on, isRunning) {
			if time.Since(began) > dueTime {
				w.fail(newViolation("a run stalls", "%s does not run", fileName(file)))
			}
			time.Sleep(glance)
		}
	}
}

// attemptRewindDownstream runs the command, and kills it at a step unless that is 0.
func (w *chainWorld) attemptRewindDownstream(file int, to time.Time, killedAt int) error {
	o, link := w.stages[file].options(), newLink(w.log.Session(log.SessionOptions{}))
	o.Cluster, o.FS, o.StateDir = link, vfstest.NewMem(), "rewind"
	o.State = &engine.StatePolicy{AcceptGap: w.chain.computesVersions()}
	reader := func(_ context.Context, name string) (engine.Options, error) {
		return w.stages[slices.IndexFunc(w.stages, func(s *stage) bool { return s.name == name })].options(), nil
	}
	return runUntil(w.ctx, link, killedAt, func(ctx context.Context) error {
		return engine.RewindDownstream(ctx, o, to, engine.PauseInfo{Reason: "rewinding"}, reader)
	})
}

// drawBadDeploy draws the deploy, and sometimes a later rewind of the last reader.
func (d *chainDrawer) drawBadDeploy() {
	if d.s.computesVersions() {
		return
	}
	b := badDeploy{
		node: pick(d.drawer, d.s.nodes[:len(d.s.nodes)-1]...).name, misdates: d.oneIn(4),
		inflow:   inflow{d.drawRows(4+d.IntN(10), 2*second), d.upTo(300 * time.Millisecond)},
		restarts: d.oneIn(2), margin: d.lasting(0, 0, 1, 3), killedAt: pick(d.drawer, 0, 0, 1+d.IntN(30), 1+d.IntN(120)),
	}
	file := d.IntN(len(d.s.files))
	b.meanwhile = pick[chainStep](d.drawer, nil, nil, nil, pauseFile(file), halt{file, 1, true}, halt{file, 2, d.oneIn(2)})
	d.then(b, launch{file: file})
	if d.oneIn(3) {
		d.then(d.drawFlow(), lull(d.lasting(0, 2)), rewindFile{file: len(d.s.files) - 1, by: d.lasting(0, 2, 5, 10)})
	}
}
