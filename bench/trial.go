package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
)

// trialTick is how often a trial produces steady input and looks for commits.
const trialTick = 10 * time.Millisecond

// trial runs one pipeline in a process of each build, over one topic with one partition. The log is in this process.
type trial struct {
	*fixture
	input    client.TopicPartition
	event    func(b []byte, i int) []byte
	producer *client.Producer
	produced int
	workers  []*worker          // this build's comes first
	ours     map[string]float64 // this build's figures
}

// worker is a build's pipeline. It outlasts its processes.
type worker struct {
	exe, pipeline, yaml, dir, output string

	run   *runCommand   // nil while it is stopped
	ended chan struct{} // closed when the process has ended

	committed   int // events
	lastCommit  time.Time
	longestGap  time.Duration      // between commits, since mark
	compactions map[string]float64 // of the base level, by manifest
}

// usage is what a worker's process has done, since its start or between two moments.
type usage struct {
	events                  int
	cpuSeconds              float64
	writtenBytes, readBytes float64 // to and from the disk
}

// withTrial runs do on a new trial, and then compares the outputs of the builds.
// It needs /proc, and does nothing without it.
func (b *fixture) withTrial(ctx context.Context, c comparison, event func([]byte, int) []byte, do func(*trial) error) error {
	if procField("/proc/self/io", "write_bytes") == "" {
		fmt.Fprintf(os.Stderr, "bench: %s is left out, since it needs /proc/PID/io of Linux\n", b.scenario)
		return nil
	}
	t := &trial{fixture: b, input: client.TopicPartition{Topic: b.unique("in")}, event: event, ours: map[string]float64{}}
	if err := t.prepare(ctx, c.yaml); err != nil {
		return err
	}
	t.producer = b.client.NewProducer(client.ProducerOptions{})
	err := errors.Join(do(t), t.stop(), t.producer.Close())
	same := outputChecker{b: b, table: c.table}
	for _, w := range t.workers {
		if err == nil {
			err = errors.Join(same.check(ctx, w.output), os.RemoveAll(w.dir), b.client.DeleteTopics(ctx, w.pipeline+".changelog"))
		}
	}
	if err != nil {
		return err
	}
	return b.client.DeleteTopics(ctx, t.input.Topic)
}

// prepare creates the topics and the workers' files.
func (t *trial) prepare(ctx context.Context, yaml string) error {
	exes, err := t.builds()
	if err != nil {
		return err
	}
	exes[0] = cmp.Or(t.program, exes[0])
	for _, exe := range exes {
		w := &worker{exe: exe, pipeline: t.unique("p"), compactions: map[string]float64{}}
		w.dir = filepath.Join(t.data, w.pipeline)
		if w.output, err = t.output(ctx); err != nil {
			return err
		}
		w.yaml = fmt.Sprintf(yaml, w.pipeline, t.input.Topic, w.output)
		if err := w.configure(""); err != nil {
			return err
		}
		t.workers = append(t.workers, w)
	}
	return t.topicOf(ctx, t.input.Topic, 1)
}

// note reports a figure, and prints it at once. The other build's must follow this build's.
func (t *trial) note(w *worker, what string, value float64) {
	ours, known := t.ours[what]
	switch {
	case w == t.workers[0]:
		t.ours[what] = value
	case known && value > 0:
		what += fmt.Sprintf(", in %s build; this one has %.3f of it", otherBuild, ours/value)
	default:
		what += fmt.Sprintf(", in %s build", otherBuild)
	}
	f := figure{t.scenario, what, value}
	f.print(os.Stderr)
	t.report.Figures = append(t.report.Figures, f)
}

// produce writes the next n events.
func (t *trial) produce(ctx context.Context, n int) error {
	var buf []byte
	now := time.Now().UnixMilli()
	for range n {
		buf = t.event(buf[:0], t.produced)
		if err := t.producer.Append(t.input.Topic, 0, now, nil, buf); err != nil {
			return err
		}
		t.produced++
	}
	return t.producer.Flush(ctx)
}

// feed produces events at a rate for a period, or until done, which it asks once a second, returns true.
func (t *trial) feed(ctx context.Context, perSecond int, period time.Duration, done func() (bool, error)) error {
	began, first := time.Now(), t.produced
	for asked := began; time.Since(began) < period; {
		due := first + int(time.Since(began).Seconds()*float64(perSecond))
		if err := errors.Join(t.produce(ctx, due-t.produced), t.tick(ctx)); err != nil {
			return err
		}
		if done == nil || time.Since(asked) < time.Second {
			continue
		}
		asked = time.Now()
		if over, err := done(); over || err != nil {
			return err
		}
	}
	return nil
}

// tick waits a moment, and notes what the running workers have committed.
func (t *trial) tick(ctx context.Context) error {
	if err := wait.For(ctx, trialTick); err != nil {
		return err
	}
	for _, w := range t.workers {
		if w.run == nil {
			continue
		}
		if wait.Ready(w.ended) {
			return fmt.Errorf("the worker of %s has ended", w.exe)
		}
		offsets, err := t.client.FetchOffsets(ctx, w.pipeline, false, t.input)
		if err != nil {
			return err
		}
		if w.committed < t.produced {
			w.longestGap = max(w.longestGap, time.Since(w.lastCommit))
		}
		if n := int(offsets[t.input].Offset); n > w.committed {
			w.committed, w.lastCommit = n, time.Now()
		}
	}
	return nil
}

// await starts a worker unless it runs, and waits until it has committed n events.
func (t *trial) await(ctx context.Context, w *worker, n int) error {
	err := w.start(t.addr)
	for err == nil && w.committed < n {
		err = t.tick(ctx)
	}
	return err
}

// catchUp lets one worker after the other commit all events.
func (t *trial) catchUp(ctx context.Context) error {
	for _, w := range t.workers {
		if err := t.await(ctx, w, t.produced); err != nil {
			return err
		}
	}
	return nil
}

// rest waits until a worker's checkpoints and compactions no longer disturb the next measurement.
func (t *trial) rest(ctx context.Context, w *worker) error {
	for !t.quick {
		before := w.usage()
		if err := wait.For(ctx, time.Second); err != nil {
			return err
		}
		if w.since(before).cpuSeconds < 0.1 {
			break
		}
	}
	return nil
}

// stop shuts all workers down cleanly.
func (t *trial) stop() (err error) {
	for _, w := range t.workers {
		err = errors.Join(err, w.stop())
	}
	return err
}

// configure stops the worker, and writes its pipeline's file with further lines.
func (w *worker) configure(lines string) error {
	return errors.Join(w.stop(), os.WriteFile(w.dir+".yaml", []byte(w.yaml+lines), 0o644))
}

// start starts a process unless one runs, and passes its warnings and errors on.
func (w *worker) start(brokers string) (err error) {
	if w.run != nil {
		return nil
	}
	w.mark()
	if w.run, err = startRunOf(w.exe, "", 1, w.dir+".yaml", "--data", w.dir, "--brokers", brokers); err != nil {
		return err
	}
	messages, ended := bufio.NewScanner(w.run.messages), make(chan struct{})
	w.ended = ended
	go func() {
		defer close(ended)
		for messages.Scan() {
			if line := messages.Text(); strings.Contains(line, `"level":"WARN"`) || strings.Contains(line, `"level":"ERROR"`) {
				fmt.Fprintln(os.Stderr, line)
			}
		}
	}()
	return nil
}

// stop shuts the process down cleanly, if one runs.
func (w *worker) stop() error {
	if w.run == nil {
		return nil
	}
	err := w.run.stop()
	<-w.ended
	w.run = nil
	return err
}

// kill ends the process as a crash would.
func (w *worker) kill() error {
	err := w.run.cmd.Process.Kill()
	_ = w.stop() // only reports the kill
	return err
}

// mark begins a new search for the longest gap between commits.
func (w *worker) mark() { w.lastCommit, w.longestGap = time.Now(), 0 }

// proc returns the number in a line of one of the process's files in /proc.
func (w *worker) proc(file, name string) float64 {
	n, _ := strconv.ParseFloat(strings.TrimSuffix(procField(fmt.Sprintf("/proc/%d/%s", w.run.cmd.Process.Pid, file), name), " kB"), 64)
	return n
}

func (w *worker) peakMiB() float64 { return w.proc("status", "VmHWM") / 1024 }

func (w *worker) usage() usage {
	return usage{w.committed, processorSeconds(w.run.cmd.Process.Pid), w.proc("io", "write_bytes"), w.proc("io", "read_bytes")}
}

func (w *worker) since(before usage) usage {
	now := w.usage()
	return usage{now.events - before.events, now.cpuSeconds - before.cpuSeconds, now.writtenBytes - before.writtenBytes, now.readBytes - before.readBytes}
}

// perEvent divides an amount by the events.
func (u usage) perEvent(amount float64) float64 { return amount / float64(max(u.events, 1)) }

// eachFile calls do for the files in the worker's directory whose names match a pattern. It skips what the worker deletes meanwhile.
func (w *worker) eachFile(pattern string, do func(*os.File) error) error {
	return filepath.WalkDir(w.dir, func(path string, entry fs.DirEntry, err error) error {
		var f *os.File
		if err == nil {
			if matches, _ := filepath.Match(pattern, entry.Name()); !matches {
				return nil
			}
			f, err = os.Open(path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		return errors.Join(do(f), f.Close())
	})
}

// diskMiB returns the size of the state's files.
func (w *worker) diskMiB() (size float64, err error) {
	err = w.eachFile("*.sst", func(f *os.File) error {
		info, err := f.Stat()
		if err == nil {
			size += float64(info.Size()) / (1 << 20)
		}
		return err
	})
	return size, err
}

// baseCompactions returns a count that grows with each compaction of the base level. Pebble keeps only its last two
// manifests, so call it every few seconds.
func (w *worker) baseCompactions() (count float64, err error) {
	err = w.eachFile("MANIFEST-*", func(f *os.File) (err error) {
		w.compactions[f.Name()], err = baseCompactions(f)
		return err
	})
	for _, n := range w.compactions {
		count += n
	}
	return count, err
}
