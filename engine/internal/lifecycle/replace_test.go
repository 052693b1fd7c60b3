package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// freeze suspends the worker until wake. Its successors run on the other machine.
type freeze struct {
	step     int
	sameName bool
}

func (f freeze) String() string {
	successor := "another"
	if f.sameName {
		successor = "the same"
	}
	return fmt.Sprintf("the worker freezes at step %d; its successor has %s name", f.step, successor)
}

func (f freeze) play(w *world) {
	wake{}.play(w)
	if w.frozen = w.interrupt(f.step); w.frozen == nil {
		return
	}
	w.active = nil
	w.here, w.elsewhere = w.elsewhere, w.here
	if w.here.worker = w.elsewhere.worker; !f.sameName {
		w.here.worker = fmt.Sprint("w", w.played)
	}
}

// wake resumes the frozen worker once its successor has caught up. Then the successor stops, so
// that the pipeline continues with whatever the woken worker holds in memory or has left on disk.
type wake struct{}

func (wake) String() string { return "a successor catches up, and the frozen worker wakes" }

func (wake) play(w *world) {
	if w.fleet != nil {
		w.fleet.thaw()
	}
	k := w.frozen
	if k == nil {
		return
	}
	w.catchUp()
	before := w.allMessages()
	w.frozen = nil
	k.link.release()
	select {
	case <-k.done:
	case <-time.After(sessionTimeout):
	}
	for name, messages := range w.allMessages() {
		if !slices.Equal(messages, before[name]) {
			violated("a replaced worker changes a sink", "%s held\n%s\nand holds\n%s", name, lines(before[name]), lines(messages))
		}
	}
	w.stop()
	w.here, w.elsewhere = w.elsewhere, w.here
	if !k.ended() {
		w.active = k
		w.catchUp()
	}
}

// allMessages returns the sorted messages of each sink. A woken worker may find the pipeline free, and
// repeat its end-of-input flush. In steps, that takes a table's rows through their earlier values again, so under a
// budget only the last ones count. So does a run that finds that a superseded file has not grown.
func (w *world) allMessages() map[string][]string {
	all, m := map[string][]string{}, w.model(w.played)
	supersedes := slices.ContainsFunc(w.pipeline.sources, func(s source) bool { return s.splits > 1 })
	for _, s := range w.current().sinks {
		if m[w.pipeline.sink(s.name).from].table && (w.budget != nil || supersedes) && !w.current().follows() {
			all[s.name] = w.results(m)[s.name].minus(nil)
			continue
		}
		all[s.name] = nil
		for _, m := range s.messages(w) {
			all[s.name] = append(all[s.name], m.key+" "+strings.TrimSpace(string(m.value)))
		}
		slices.Sort(all[s.name])
	}
	return all
}
