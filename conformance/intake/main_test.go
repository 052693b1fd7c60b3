//go:build unix

package intake

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// copying returns a pipeline that copies a source with the given keys to the topic out.
func copying(keys string, args ...any) string {
	return "pipeline: p\nsources:\n  s: {schema: {n: int64}, " + fmt.Sprintf(keys, args...) + "}\nsinks:\n  o: {from: s, topic: out}\n"
}

// site is a node, and the workers of one pipeline on it.
type site struct {
	t       *testing.T
	node    *rig.Node
	workers int
}

func newSite(t *testing.T) *site {
	t.Parallel()
	s := &site{t: t, node: rig.StartNode(t)}
	rig.Must(t, "topic", "create", "out", "--partitions", "1", "--brokers", s.node.Brokers)
	return s
}

func (s *site) run(pipeline string, flags ...string) *rig.Process {
	s.workers++
	return s.node.Run(s.t, pipeline, append(flags, "--worker", fmt.Sprint("w", s.workers))...)
}

func (s *site) awaitOutput(p *rig.Process, text string) {
	s.t.Helper()
	rig.Until(s.t, func() error {
		if ended := p.Ended(); strings.Contains(p.Output(), text) {
			return nil
		} else if ended {
			s.t.Fatalf("the process has ended without printing %q", text)
		}
		return fmt.Errorf("nothing has printed %q", text)
	})
}

// standBy starts a worker while another is active.
func (s *site) standBy(pipeline string) *rig.Process {
	s.t.Helper()
	w := s.run(pipeline)
	s.awaitOutput(w, "standing by")
	return w
}

// numbers returns the member n of each committed record of a topic that has one.
func (s *site) numbers(topic string) (all []int, err error) {
	out, said, err := rig.Millrace(s.t, "consume", topic, "--brokers", s.node.Brokers)
	if err != nil {
		return nil, fmt.Errorf("consume %s: %w: %s", topic, err, said)
	}
	for line := range strings.Lines(out) {
		var row struct{ N *int }
		if json.Unmarshal([]byte(line), &row) == nil && row.N != nil {
			all = append(all, *row.N)
		}
	}
	return all, nil
}

// await waits until the topic out has the number n, and returns all of its numbers.
func (s *site) await(n int) (all []int) {
	s.t.Helper()
	rig.Until(s.t, func() (err error) {
		if all, err = s.numbers("out"); err == nil && !slices.Contains(all, n) {
			err = fmt.Errorf("the topic has %d rows, but not %d", len(all), n)
		}
		return err
	})
	return all
}

// expect waits for the last of the given numbers, and then wants exactly them.
func (s *site) expect(want ...int) {
	s.t.Helper()
	if got := s.await(want[len(want)-1]); !slices.Equal(got, want) {
		s.t.Fatalf("got %d rows, want %d: %.200s", len(got), len(want), fmt.Sprint(got))
	}
}

// expectAtLeastOnce wants the numbers from 1 to n in the intake, and in the topic out just what the intake has.
func (s *site) expectAtLeastOnce(n int) {
	s.t.Helper()
	rig.Until(s.t, func() error {
		stored, err := s.numbers("p.intake.s")
		if err != nil {
			return err
		}
		if distinct := slices.Compact(slices.Sorted(slices.Values(stored))); !slices.Equal(distinct, upTo(n)) {
			return fmt.Errorf("the intake has %d of %d rows", len(distinct), n)
		}
		if got, err := s.numbers("out"); err != nil || !slices.Equal(got, stored) {
			return fmt.Errorf("the topic has %d rows, and the intake %d (%v)", len(got), len(stored), err)
		}
		s.t.Logf("%d rows, and %d repeats", n, len(stored)-n)
		return nil
	})
}

func upTo(n int) (all []int) {
	for i := range n {
		all = append(all, i+1)
	}
	return all
}

// load calls send with 1, 2, 3 and so on, until stop, which returns the last.
func load(t *testing.T, send func(n int)) (stop func() int) {
	quit, last := make(chan struct{}), make(chan int)
	go func() {
		defer close(last)
		for n := 1; ; n++ {
			send(n)
			select {
			case <-quit:
				last <- n
				return
			default:
			}
		}
	}()
	stop = sync.OnceValue(func() int {
		close(quit)
		return <-last
	})
	t.Cleanup(func() { stop() })
	return stop
}

// suffer takes a pipeline under load through a kill, a frozen worker that wakes after its successor has
// committed, a restart of the other side, and a kill of the log. pipeline returns the file of a new worker.
func (s *site) suffer(first *rig.Process, pipeline func() string, restart func()) {
	s.t.Helper()
	s.awaitProgress()
	second := s.standBy(pipeline())
	first.Kill()
	s.awaitProgress()

	third := s.standBy(pipeline())
	second.Freeze()
	s.awaitProgress()
	second.Wake()
	s.awaitProgress()

	restart()
	s.awaitProgress()

	s.node.Kill()
	s.node.Start()
	s.awaitProgress()
	if second.Ended() || third.Ended() {
		s.t.Fatal("a worker has ended")
	}
}

// awaitProgress waits until the topic out has grown twice, since one commit may have been under way.
func (s *site) awaitProgress() {
	s.t.Helper()
	seen, grown := -1, -1
	rig.Until(s.t, func() error {
		all, err := s.numbers("out")
		if err == nil && len(all) > seen {
			seen, grown = len(all), grown+1
		}
		if grown < 2 {
			return fmt.Errorf("the topic stays at %d rows (%v)", seen, err)
		}
		return nil
	})
}

// lint runs lint --connect, and returns what it has printed if it fails.
func lint(t *testing.T, pipeline string) string {
	out, said, err := rig.Millrace(t, "lint", "--connect", rig.WriteFile(t, "p.yaml", pipeline))
	if err == nil {
		return ""
	}
	return out + said
}
