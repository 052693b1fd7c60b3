package workers

import (
	"bytes"
	"compress/flate"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

//go:embed testdata/pipeline.yaml
var pipelineFile string

// deployment holds the variables of the pipeline's file.
type deployment struct {
	name             string
	workers, version int
}

// trial is a pipeline under continuous input, on four machines: enough for three shards and a standby.
type trial struct {
	*cluster.Network
	t     *testing.T
	rng   *rand.Rand
	began time.Time

	addrs            []string
	brokers, workers []*cluster.Machine
	dialer           *dialer
	kafka            *kgo.Client
	admin            *kadm.Client

	program  string // of the next worker
	upgrades int    // how often another program has taken the shards over; it gives the same file another version
	file     deployment
	feed     *feed
	results  *results
	deck     []blow                     // to be dealt, so that each comes once before any comes twice
	pauses   map[string][]time.Duration // by step
}

// startTrial starts the input, and no worker yet.
func startTrial(t *testing.T, nw *cluster.Network, brokers []*cluster.Machine, addrs []string) *trial {
	program, err := install.Millrace()
	if err != nil {
		t.Fatal(err)
	}
	seed := testseed.Get(t)
	tr := &trial{
		Network: nw, t: t, rng: rand.New(rand.NewPCG(seed, 0)), began: time.Now(), addrs: addrs, brokers: brokers,
		program: program, file: deployment{name: "rough", workers: 3, version: 1}, pauses: map[string][]time.Duration{},
	}
	t.Cleanup(tr.keepLogs)
	for i := range 4 {
		tr.workers = append(tr.workers, nw.AddMachine(fmt.Sprint("worker", i+1)))
	}
	tr.dialer = &dialer{nw: nw, conns: map[string][]net.Conn{}}
	tr.kafka = tr.client()
	tr.admin = kadm.NewClient(tr.kafka)
	tr.results, tr.feed = watch(tr, tr.file.name), startFeed(tr, seed)
	return tr
}

// client returns a client that soon notices new topics and leaders, and never gives up on a record.
func (tr *trial) client(opts ...kgo.Opt) *kgo.Client {
	return tr.ClientOf(tr.addrs, append(opts, kgo.Dialer(tr.dialer.dial), kgo.MetadataMinAge(250*time.Millisecond), kgo.MetadataMaxAge(time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return tick }), kgo.ProduceRequestTimeout(2*time.Second), kgo.UnknownTopicRetries(-1))...)
}

// briefly returns the context for one attempt within Await.
func (tr *trial) briefly() context.Context {
	ctx, cancel := context.WithTimeout(tr.t.Context(), 3*time.Second)
	tr.t.Cleanup(cancel)
	return ctx
}

func (tr *trial) create(partitions int32, topics ...string) {
	tr.t.Helper()
	tr.Await("new topics", func() error {
		created, err := tr.admin.CreateTopics(tr.briefly(), partitions, 3, map[string]*string{"retention.ms": new("-1")}, topics...)
		for _, topic := range created {
			if !errors.Is(topic.Err, kerr.TopicAlreadyExists) {
				err = errors.Join(err, topic.Err)
			}
		}
		return err
	})
}

// configure sets a topic's config. A worker follows it from its next start at the latest.
func (tr *trial) configure(topic, name, value string) {
	tr.t.Helper()
	tr.Await("a config of "+topic, func() error {
		altered, err := tr.admin.AlterTopicConfigs(tr.briefly(), []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
		if err != nil {
			return err
		}
		return altered[0].Err
	})
}

// launch starts a worker with the given file.
func (tr *trial) launch(m *cluster.Machine, d deployment) {
	tr.t.Helper()
	file := filepath.Join(m.Disk(), "pipeline.yaml")
	text := strings.NewReplacer("$NAME", d.name, "$WORKERS", fmt.Sprint(d.workers), "$VERSION", fmt.Sprint(d.version)).Replace(pipelineFile)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		tr.t.Fatal(err)
	}
	m.Launch(tr.program, "run", file, "--verbose", "--admin-listen", "none", "--brokers", strings.Join(tr.addrs, ","), "--data", filepath.Join(m.Disk(), "data"), "--worker", m.String())
}

// step does something to the pipeline, waits for the results of later input, and logs how long they paused.
func (tr *trial) step(name string, act func(), affected ...*cluster.Machine) {
	tr.t.Helper()
	tr.t.Logf("%s, at %.0f s: %s %v", time.Now().Format("15:04:05.000"), time.Since(tr.began).Seconds(), name, affected)
	act()
	tr.results.awaitTicks(tr.feed.ticks.Load() + 1)
	pause := tr.results.takePause()
	tr.pauses[name] = append(tr.pauses[name], pause.Round(100*time.Millisecond))
	tr.t.Logf("    results paused for %.1f s; shards: %d", pause.Seconds(), tr.results.layout().Shards)
}

// awaitGroup waits until the given workers are members of a stable group, and returns those that run a shard.
func (tr *trial) awaitGroup(workers ...*cluster.Machine) (active []*cluster.Machine) {
	tr.t.Helper()
	tr.Await("the workers to join their group", func() error {
		groups, err := tr.admin.DescribeGroups(tr.briefly(), tr.file.name)
		group := groups[tr.file.name]
		if err != nil || group.State != "Stable" {
			return errors.Join(fmt.Errorf("its state is %q", group.State), err, group.Err)
		}
		active = nil
		for _, m := range workers {
			i := slices.IndexFunc(group.Members, func(d kadm.DescribedGroupMember) bool { return strings.HasSuffix(*d.InstanceID, m.String()) })
			if i < 0 {
				return fmt.Errorf("%v is no member", m)
			}
			if hasSeat(group.Members[i], m.String()) {
				active = append(active, m)
			}
		}
		if active == nil {
			return errors.New("no worker has a seat")
		}
		return nil
	})
	return active
}

// hasSeat reports whether the roster in a member's assignment lets a worker run a shard.
func hasSeat(member kadm.DescribedGroupMember, name string) bool {
	type worker struct {
		Name  string
		Seats []int
	}
	var roster struct{ Workers []worker }
	assigned, ok := member.Assigned.AsConsumer()
	return ok && json.NewDecoder(flate.NewReader(bytes.NewReader(assigned.UserData))).Decode(&roster) == nil &&
		slices.ContainsFunc(roster.Workers, func(w worker) bool { return w.Name == name && len(w.Seats) > 0 })
}

// awaitInSync waits until every broker reports three replicas of everything in sync.
func (tr *trial) awaitInSync() {
	tr.t.Helper()
	tr.Await("all replicas to be in sync", func() error {
		for _, broker := range tr.kafka.SeedBrokers() {
			meta, err := kmsg.NewPtrMetadataRequest().RequestWith(tr.briefly(), broker)
			if err != nil {
				return err
			}
			for _, topic := range meta.Topics {
				for _, p := range topic.Partitions {
					if len(p.ISR) < len(tr.brokers) {
						return fmt.Errorf("the ISR of %s/%d is %v", *topic.Topic, p.Partition, p.ISR)
					}
				}
			}
		}
		return nil
	})
}

func (tr *trial) keepLogs() {
	if !tr.t.Failed() && *keepFlag == "" {
		return
	}
	dir, err := os.MkdirTemp(*keepFlag, "workers-")
	if err == nil {
		err = tr.SaveLogs(dir)
	}
	tr.t.Logf("the logs of all processes are in %s (error: %v)", dir, err)
}
