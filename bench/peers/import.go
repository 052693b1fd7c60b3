package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	importPart       = "import"
	importPartitions = 6
)

// measureImport copies the same backlog from Apache Kafka into Millrace with each side. A first pass, with a
// tenth of the events, warms the JVM up and shows whether the import's memory grows.
func measureImport(ctx context.Context, l *lab, w work, r *report) error {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	if l.broker != kafka {
		return errors.New("the source of an import is Apache Kafka: leave out -broker")
	}
	source, err := l.log(ctx, kafka)
	if err != nil {
		return err
	}
	target, err := l.log(ctx, millrace)
	if err != nil {
		return err
	}
	for pass, n := range []int{l.rows / 2, 5 * l.rows} {
		p := &importPass{l, l.newJob(w.name, source.addr+","+target.addr), source, target, n}
		if err := p.fill(ctx, w); err != nil {
			return err
		}
		for _, side := range w.sides {
			var ns, peakMiB float64
			if side == mirror {
				ns, err = p.mirror(ctx)
			} else {
				ns, peakMiB, err = p.runImport(ctx)
			}
			if err = errors.Join(err, target.deleteTopics(ctx, p.job)); err != nil {
				return fmt.Errorf("%s: %w", side, err)
			}
			fmt.Fprintf(os.Stderr, "%-9s %-9s %d events: %.0f ns/event\n", w.name, side, n, ns)
			if pass > 0 {
				r.add(w, "copy a backlog", nsPerEvent, side, ns)
			}
			if peakMiB > 0 {
				r.add(w, fmt.Sprintf("memory, %d events", n), mebibytes, side, peakMiB)
			}
		}
		if err := source.deleteTopics(ctx, p.job); err != nil {
			return err
		}
	}
	return nil
}

// importPass is one topic that each side copies.
type importPass struct {
	lab            *lab
	job            job
	source, target *broker
	events         int
}

func (p *importPass) topic() string { return p.job.id + "-bid" }

func (p *importPass) fill(ctx context.Context, w work) error {
	if err := p.source.createTopics(ctx, p.job, importPartitions, "bid"); err != nil {
		return err
	}
	producer, err := p.source.client(kgo.ProducerBatchMaxBytes(64<<10), kgo.ProducerLinger(5*time.Millisecond))
	if err != nil {
		return err
	}
	defer producer.Close()
	return produce(ctx, producer, w.event, between(0, p.events), map[string]string{"bid": p.topic()}, importPartitions)
}

// runImport measures the whole command, and then verifies its work.
func (p *importPass) runImport(ctx context.Context) (ns, peakMiB float64, err error) {
	args := []string{"cluster", "import", "--source", p.source.addr, "--brokers", p.target.addr, "--topic", p.topic()}
	cmd := commandLine(p.lab.dir, args...)
	if peakMiB, err = peakMemory.read(ctx, cmd); err != nil {
		return 0, 0, err
	}
	used := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return float64(used) / float64(p.events), peakMiB, runCommand(ctx, commandLine(p.lab.dir, append(args, "--verify")...), func() {})
}

// mirror measures MirrorMaker from the last look that finds the target empty, so its start does not count.
func (p *importPass) mirror(ctx context.Context) (ns float64, err error) {
	side, _, err := p.lab.engine(mirror)
	if err != nil {
		return 0, err
	}
	began, err := side.start(ctx, p.job)
	now := began
	for copied := int64(0); err == nil && copied < int64(p.events); time.Sleep(pollEvery) {
		ends, _ := p.target.admin.ListEndOffsets(ctx, p.job.id+"."+p.topic()) // it may not exist yet
		copied = 0
		ends.Each(func(o kadm.ListedOffset) { copied += max(o.Offset, 0) })
		now, err = side.ask(ctx, "time")
		if copied == 0 {
			began = now
		}
	}
	if err == nil {
		_, err = side.ask(ctx, "stop")
	}
	return float64(now-began) / float64(p.events), err
}
