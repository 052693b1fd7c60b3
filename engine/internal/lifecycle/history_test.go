package lifecycle

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing/synctest"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// An event is something that happens to a pipeline. Shrinking removes events, so none may depend
// on the one before it.
type event interface {
	fmt.Stringer
	play(*world)
}

type history []event

func (h history) pieces() (all []arrive) {
	for _, e := range h {
		if a, ok := e.(arrive); ok {
			all = append(all, a)
		}
	}
	return all
}

// count returns the number of events of one type.
func count[E event](h history) (n int) {
	for _, e := range h {
		if _, ok := e.(E); ok {
			n++
		}
	}
	return n
}

func (h history) version() (v version) {
	for _, e := range h {
		switch e, ok := e.(edit); {
		case ok && v.has(int(e)):
			v = slices.DeleteFunc(v, func(made int) bool { return made == int(e) })
		case ok:
			v = append(v, int(e))
		}
	}
	return v
}

// piecesBefore returns the number of arrivals before an edit, or -1 if it has not been made.
func (h history) piecesBefore(number int) int {
	for i, e := range h {
		if e, ok := e.(edit); ok && int(e) == number {
			return len(h[:i].pieces())
		}
	}
	return -1
}

// arrive adds a piece of input.
type arrive []record

func (a arrive) String() string {
	s := "input arrives"
	for _, r := range a {
		s += "\n     " + r.String()
	}
	return s
}

func (a arrive) of(source string) (records []record) {
	for _, r := range a {
		if r.source == source {
			records = append(records, r)
		}
	}
	return records
}

func (a arrive) play(w *world) {
	trickles, first := w.fleet != nil && w.running(), w.played == 1
	if w.fleet != nil {
		<-w.fleet.arriving
	}
	// A quiet table counts as caught up, so its changes must not arrive after the rows that need them.
	for _, tables := range []bool{true, false} {
		for _, s := range w.pipeline.sources {
			otherwise := trickles && s.canTrickle() || first && w.precedesOpening(s)
			if records := a.of(s.name); records != nil && s.table == tables && !otherwise {
				s.deliver(w, records)
				if s.history && w.running() {
					w.awaitIdle()
				}
			}
		}
	}
	if w.behind = true; trickles {
		w.fleet.trickle(slices.DeleteFunc(slices.Clone(a), func(r record) bool { return !w.pipeline.source(r.source).canTrickle() }))
	}
}

// run processes all input. An endless pipeline keeps running afterwards.
type run struct{}

func (run) String() string { return "a worker catches up" }
func (run) play(w *world)  { w.catchUp() }

// interrupt lets a worker run up to a step of its link, or until it has nothing to do. It returns
// nil if the run has ended by then.
func (w *world) interrupt(step int) *worker {
	if w.active == nil {
		w.active = w.newWorker(w.here)
		w.active.link.holdAt(step)
		w.active.start()
	} else {
		w.active.link.holdAt(step)
	}
	k := w.start()
	if k.awaitIdle(); k.ended() {
		w.catchUp()
		return nil
	}
	k.link.hold()
	synctest.Wait()
	w.behind, w.interrupted = true, true
	return k
}

// stop is SIGTERM. Like crash and wipe, it happens to all workers of a fleet at once.
type stop struct{ step int }

func (s stop) String() string { return fmt.Sprintf("the worker is stopped at step %d", s.step) }

func (s stop) play(w *world) {
	if w.fleet != nil {
		w.fleet.reach(moment{step: s.step})
	} else {
		w.interrupt(s.step)
	}
	w.stop()
}

// crash is kill -9, or a power cut for the worker's state directory.
type crash struct {
	step     int
	powerCut bool
}

func (c crash) String() string {
	if c.powerCut {
		return fmt.Sprintf("the worker loses power at step %d", c.step)
	}
	return fmt.Sprintf("the worker is killed at step %d", c.step)
}

// play lets the worker end, and then takes back what it did to its files meanwhile.
func (c crash) play(w *world) {
	if w.fleet != nil {
		w.fleet.reach(moment{step: c.step})
		w.fleet.blackout(map[bool]diskFate{false: diskKept, true: diskPowerless}[c.powerCut])
		return
	}
	k := w.interrupt(c.step)
	if k == nil {
		return
	}
	disk, files := k.machine.disk.KillClone(), w.outputFiles()
	if c.powerCut {
		disk = k.machine.disk.CrashClone(rand.New(rand.NewPCG(uint64(c.step), 0)))
	}
	k.kill()
	w.active, k.machine.disk = nil, disk
	for path := range w.outputFiles() {
		if _, ok := files[path]; !ok {
			check(os.Remove(path))
		}
	}
	for path, content := range files {
		check(os.MkdirAll(filepath.Dir(path), 0o755))
		check(os.WriteFile(path, []byte(content), 0o644))
	}
}

// outputFiles returns the contents of the sinks' files, and of all files beside them.
func (w *world) outputFiles() map[string]string {
	files := map[string]string{}
	check(filepath.WalkDir(filepath.Join(w.dir, outputDir), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[path] = string(must(os.ReadFile(path)))
		}
		return err
	}))
	return files
}

// wipe deletes the state directory.
type wipe struct{}

func (wipe) String() string { return "the worker is stopped, and its state directory deleted" }

func (wipe) play(w *world) {
	w.stop()
	w.here.disk = vfstest.NewMem()
	if w.fleet != nil {
		for _, m := range w.fleet.machines {
			m.disk = vfstest.NewMem()
		}
	}
}
