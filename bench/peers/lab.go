package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/bench/internal/revision"
)

// A lab owns the processes and the temporary files of a run. It starts a process when it is first
// needed, and again after a failure.
type lab struct {
	options
	dir     string
	twin    string            // this program, built on the revision of -against
	service string            // examples/checkout, if a work needs it; it is then the engine of the side millrace
	kits    map[string]string // by side
	engines map[string]*process
	brokers map[logSetup]*broker
	jobs    int
}

// A broker is a log that runs.
type broker struct {
	*process
	addr       string
	admin      *kadm.Client
	dir        string
	advertised string // where engines connect: addr, or a proxy
	stopProxy  func()
}

// A logSetup says which broker to run, and how. Only Millrace's has a choice.
type logSetup struct {
	side    string
	synced  bool // as by default; otherwise it acknowledges before it syncs, like Apache Kafka
	distant bool // engines reach it through a proxy that delays
}

// openLab installs what the works need.
func openLab(ctx context.Context, o options, works []work) (l *lab, err error) {
	l = &lab{options: o, kits: map[string]string{}, engines: map[string]*process{}, brokers: map[logSetup]*broker{}}
	var sides []string
	for _, w := range works {
		sides = append(sides, w.sides...)
		switch {
		case w.part == queriesPart:
			sides = append(sides, duckdb) // it writes the files
		case w.part == tpchPart:
			sides = append(sides, tpchgen)
		case w.part != logPart && w.part != linkPart && w.part != processorsPart && !slices.Equal(w.sides, []string{duckdb}):
			sides = append(sides, o.broker)
		}
	}
	for _, side := range sides {
		if err := kits[side].check(side); err != nil {
			return nil, err
		}
	}
	for _, side := range sides {
		if k, needed := kits[side]; needed && l.kits[side] == "" {
			if l.kits[side], err = k.install(ctx, o.cache); err != nil {
				return nil, err
			}
		}
	}
	if o.against != "" {
		if l.twin, err = revision.Build(ctx, o.against, "./bench/peers"); err != nil {
			return nil, fmt.Errorf("-against: %w", err)
		}
	}
	if l.dir, err = os.MkdirTemp("", "millrace-peers-"); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(works, func(w work) bool { return w.part == servicePart && w.sides[0] == millrace }) {
		if l.service, err = buildService(ctx, filepath.Join(l.dir, servicePart)); err != nil {
			l.close()
			return nil, err
		}
	}
	return l, nil
}

func (l *lab) close() {
	for _, p := range l.engines {
		p.kill()
	}
	for _, b := range l.brokers {
		b.close()
	}
	if err := os.RemoveAll(l.dir); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
	}
}

// endMillrace ends Millrace's processes, so that the next trial pays for nothing that the last has left. They need no warming up.
func (l *lab) endMillrace() {
	for _, p := range l.engines {
		if isMillrace(p.side) {
			p.kill()
		}
	}
	for setup, b := range l.brokers {
		if isMillrace(setup.side) {
			b.close()
			delete(l.brokers, setup)
		}
	}
}

func (b *broker) close() {
	b.admin.Close()
	if b.process != nil {
		b.kill()
	}
	if b.stopProxy != nil {
		b.stopProxy()
	}
	_ = os.RemoveAll(b.dir) // the lab tries again, and reports it
}

func (l *lab) newJob(work, brokers string) job {
	l.jobs++
	id := fmt.Sprint("job", l.jobs)
	return job{id, work, filepath.Join(l.dir, id), brokers, l.commit, "none"}
}

// engine returns a side's process, and whether it has only just started.
func (l *lab) engine(side string) (p *process, cold bool, err error) { return l.instance(side, side) }

// instance is like engine for one of several processes of a side.
func (l *lab) instance(side, name string) (p *process, cold bool, err error) {
	if p := l.engines[name]; p != nil && !p.ended {
		return p, false, nil
	}
	var cmd *exec.Cmd
	switch side {
	case millrace:
		cmd = self("engine", l.cpuProfile)
		cmd.Path = cmp.Or(l.service, cmd.Path)
	case inSQL:
		cmd = self("engine", l.sqlProfile())
	case inMemory, oneProcessor, twoProcessors:
		cmd = confine(side, self("engine", ""))
	case otherRevision:
		cmd = self("engine", "")
		cmd.Path = l.twin
	case flink, flink10:
		cmd = l.java(side, heapGiB, "-XX:+UseParallelGC", // it takes less processor time than G1
			"--add-opens=java.base/java.lang=ALL-UNNAMED", "--add-opens=java.base/java.util=ALL-UNNAMED", "Flink")
	case streams:
		cmd = l.java(side, heapGiB, "-XX:+UseParallelGC", "Streams")
	case mirror:
		cmd = l.java(side, 1, "-XX:+UseParallelGC", "Mirror")
	case duckdb:
		cmd = exec.Command("python3", filepath.Join(l.kits[side], "duck.py"))
	}
	if isMillrace(side) {
		cmd.Dir = l.dir // for the files that a work writes
	}
	if p, err = startProcess(side, cmd, l.dir); err != nil {
		return nil, false, err
	}
	l.engines[name] = p
	return p, true, nil
}

// sqlProfile is cpuProfile for the side inSQL.
func (l *lab) sqlProfile() string {
	if l.cpuProfile == "" {
		return ""
	}
	return l.cpuProfile + "." + inSQL
}

// log returns a side's broker that does not sync.
func (l *lab) log(ctx context.Context, side string) (*broker, error) {
	return l.logWith(ctx, logSetup{side: side})
}

// logUnder returns the broker for a side's engine. If that is Millrace's, each revision has its own.
func (l *lab) logUnder(ctx context.Context, w work, side string) (*broker, error) {
	switch {
	case w.part == processorsPart:
		return l.log(ctx, side)
	case l.broker == kafka && w.part != linkPart:
		return l.log(ctx, kafka)
	case side != otherRevision:
		side = millrace
	}
	return l.logWith(ctx, logSetup{side: side, synced: true, distant: w.distant})
}

// logWith returns a broker, once it answers.
func (l *lab) logWith(ctx context.Context, setup logSetup) (*broker, error) {
	if b := l.brokers[setup]; b != nil {
		if _, err := b.ask(ctx, "time"); err == nil {
			return b, nil
		}
		b.close()
		delete(l.brokers, setup)
	}
	addrs, err := freeAddresses()
	if err != nil {
		return nil, err
	}
	j := l.newJob("broker", addrs[0])
	b := &broker{addr: j.brokers, advertised: j.brokers, dir: j.dir}
	client, err := b.client()
	if err != nil {
		return nil, err
	}
	b.admin = kadm.NewClient(client)
	err = writeFiles(j.dir, nil)
	if err == nil && setup.distant {
		b.advertised = addrs[1]
		b.stopProxy, err = startProxy(b.advertised, b.addr)
	}
	if err == nil {
		b.process, err = startProcess(setup.side, l.logCommand(setup, addrs[1]), j.dir)
	}
	if err != nil {
		b.process = nil // it has not started
		b.close()
		return nil, err
	}
	l.brokers[setup] = b
	for _, err = b.start(ctx, j); err == nil && client.Ping(ctx) != nil; _, err = b.ask(ctx, "time") {
		time.Sleep(pollEvery)
	}
	return b, err
}

// logCommand returns a broker's command. second is the address of Apache Kafka's controller, or of the proxy.
func (l *lab) logCommand(setup logSetup, second string) *exec.Cmd {
	cmd := self("node", "")
	switch setup.side {
	case kafka: // with the heap and the collector of Kafka's own scripts
		return l.java(kafka, 1, "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "Broker", second)
	case millrace:
		cmd = self("node", l.cpuProfile)
	case otherRevision:
		cmd.Path = l.twin
	}
	if !setup.synced {
		cmd.Args = append(cmd.Args, "--sync", "os")
	}
	if setup.distant {
		cmd.Args = append(cmd.Args, "--advertise", second)
	}
	return confine(setup.side, cmd)
}

func (l *lab) java(side string, heapGiB int, args ...string) *exec.Cmd {
	dir := l.kits[side]
	return exec.Command("java", append([]string{
		fmt.Sprintf("-Xms%dg", heapGiB), fmt.Sprintf("-Xmx%dg", heapGiB), "-XX:+ExitOnOutOfMemoryError", "-XX:-UsePerfData",
		"-XX:-UseDynamicNumberOfCompilerThreads", // Side.java finds them once
		"-Djava.io.tmpdir=" + l.dir, "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-cp", dir + string(os.PathListSeparator) + filepath.Join(dir, "jars", "*"),
	}, args...)...)
}

// freeAddresses returns two loopback addresses on which nobody listens.
func freeAddresses() (addrs [2]string, err error) {
	for i := range addrs {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return addrs, err
		}
		defer l.Close() // after both were taken, so that they differ
		addrs[i] = l.Addr().String()
	}
	return addrs, nil
}

// client returns a client that does not compress, and goes through no proxy.
func (b *broker) client(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{
		kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, b.addr)
		}),
		kgo.SeedBrokers(b.addr), kgo.MetadataMinAge(pollEvery), kgo.UnknownTopicRetries(-1), kgo.DisableClientMetrics(),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(200_000),
	}, opts...)...)
}

// createTopics creates a job's topics, and waits until their partitions have a leader.
func (b *broker) createTopics(ctx context.Context, j job, partitions int, names ...string) error {
	forever := map[string]*string{"retention.ms": new("-1")} // Kafka Streams dates its results by event time
	for _, name := range names {
		topic := j.id + "-" + name
		if _, err := b.admin.CreateTopic(ctx, int32(partitions), 1, forever, topic); err != nil {
			return fmt.Errorf("create topic %s: %w", name, err)
		}
		for ctx.Err() == nil {
			if ends, err := b.admin.ListEndOffsets(ctx, topic); err == nil && ends.Error() == nil && len(ends[topic]) == partitions {
				break
			}
			time.Sleep(pollEvery)
		}
	}
	return ctx.Err()
}

// deleteTopics deletes a job's topics, also those that its engine has created.
func (b *broker) deleteTopics(ctx context.Context, j job) error {
	topics, err := b.admin.ListTopics(ctx)
	if err != nil {
		return err
	}
	deleted, err := b.admin.DeleteTopics(ctx, slices.DeleteFunc(topics.Names(), func(name string) bool {
		return !strings.HasPrefix(name, j.id+"-") && !strings.HasPrefix(name, j.id+".")
	})...)
	return errors.Join(err, deleted.Error())
}
