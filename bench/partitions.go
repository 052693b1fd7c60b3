package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// step is one timed operation on a node with many partitions.
type step struct {
	Partitions int           `json:"partitions"`
	What       string        `json:"what"`
	Took       time.Duration `json:"took_ns"`
	CPU        time.Duration `json:"cpu_ns"` // of the node's process
}

// manyPartitions measures a node with many one-record partitions: startup after kill -9 and after a
// clean shutdown, idle cost, and topic creation and deletion.
func manyPartitions(ctx context.Context, b *fixture) error {
	n, rest := 10_000, 20*time.Second
	if b.quick {
		n, rest = 100, time.Second
	}
	m := &many{b: b, partitions: n, dir: b.data + "/partitions"}
	if err := m.start("start with an empty directory"); err != nil {
		return err
	}
	err := m.measure(ctx, rest)
	if m.process != nil {
		err = errors.Join(err, m.process.stop())
	}
	return err
}

// many is a run of manyPartitions.
type many struct {
	b          *fixture
	partitions int
	dir        string
	process    *process // nil while none runs
}

func (m *many) measure(ctx context.Context, rest time.Duration) error {
	if err := m.step("create them as one topic, write a record to each", func() error { return writeEach(ctx, m.process, m.partitions) }); err != nil {
		return err
	}
	for _, end := range []struct {
		after string
		end   func(*process) error
	}{{"a shutdown", (*process).stop}, {"kill -9", (*process).kill}} {
		p := m.process
		m.process = nil
		if err := end.end(p); err != nil {
			return err
		}
		if err := m.start("start after " + end.after); err != nil {
			return err
		}
	}
	for _, when := range []string{"right after that", "later"} { // startup defers some work
		if err := m.step(fmt.Sprintf("do nothing for %v, %s", rest, when), func() error { time.Sleep(rest); return nil }); err != nil {
			return err
		}
	}
	cl, err := m.process.client(kgo.MetadataMinAge(10 * time.Millisecond))
	if err != nil {
		return err
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	create := func(prefix string, count int) func() error {
		return func() error {
			for i := range count {
				if _, err := admin.CreateTopic(ctx, 1, 1, nil, fmt.Sprint(prefix, i)); err != nil {
					return err
				}
			}
			return nil
		}
	}
	if err := m.step("create 100 topics, one by one", create("one-", 100)); err != nil {
		return err
	}
	if err := m.step("delete the large topic", func() error {
		r, err := admin.DeleteTopic(ctx, "idle")
		return errors.Join(err, r.Err)
	}); err != nil {
		return err
	}
	return m.step("create a topic right after that", create("after-", 1))
}

// start starts the node and waits until it answers.
func (m *many) start(what string) error {
	began := time.Now()
	p, err := startProcess(m.dir)
	if err != nil {
		return err
	}
	took := time.Since(began)
	m.process = p
	reply, err := p.ask("cost")
	m.note(what, took, reply.CPU)
	return err
}

func (m *many) step(what string, do func() error) error {
	got, err := side{cost: nodes{m.process}.cost, run: do}.measureElsewhere()
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	m.note(what, got.wall, got.cpu)
	return nil
}

func (m *many) note(what string, took, cpu time.Duration) {
	m.b.report.Steps = append(m.b.report.Steps, step{m.partitions, what, took, cpu})
}

func printSteps(w io.Writer, list []step) {
	for _, s := range list {
		fmt.Fprintf(w, "%-12s %-50s %10v, %v of processor time\n", fmt.Sprint(s.Partitions, " part."), s.What, s.Took.Round(time.Millisecond), s.CPU.Round(time.Millisecond))
	}
}
