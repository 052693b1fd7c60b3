package workers

import (
	"errors"
	"flag"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/kafka"
)

var (
	forFlag    = flag.Duration("workers.for", 0, "inject random faults for this long; 0 runs the short form")
	pausesFlag = flag.Int("workers.pauses", 0, "only measure pauses: leave the brokers alone, and repeat each fault of a worker this often")
	keepFlag   = flag.String("workers.keep", "", "an existing directory for the logs of all processes (default: kept only after a failure)")
)

func TestMain(m *testing.M) {
	status := m.Run()
	install.Remove()
	os.Exit(status)
}

func TestOnMillrace(t *testing.T) {
	c := cluster.Start(t, cluster.Options{Isolated: true, Flags: []string{"--no-auto-create"}})
	needCuts(t, c.Network)
	startTrial(t, c.Network, machinesOf(c), c.Brokers()).run(func() {})
}

// The cluster begins with the first version of the transaction protocol, and gets the second while three shards run.
func TestOnApacheKafka(t *testing.T) {
	nw := cluster.NewNetwork(t, true)
	needCuts(t, nw)
	k := kafka.Start(t, kafka.Options{
		Brokers: 3, Network: nw, Features: []string{"transaction.version=1"},
		// A coordinator waits this long for a silent broker to take a transaction's marker; by default 30 s.
		Configs: map[string]string{"request.timeout.ms": "8000"},
	})
	tr := startTrial(t, nw, k.Machines, k.Plain)
	tr.run(func() {
		tr.step("upgrade the transaction protocol", func() {
			tr.Await("the upgrade", func() error {
				updated, err := tr.admin.UpdateFeatures(tr.briefly(), false, kadm.FeatureUpdate{Feature: "transaction.version", MaxVersionLevel: 2, UpgradeType: 1})
				return errors.Join(err, updated.Error())
			})
		})
	})
}

func machinesOf(c *cluster.Cluster) (machines []*cluster.Machine) {
	for _, n := range c.Nodes() {
		machines = append(machines, n.Machine)
	}
	return machines
}

func needCuts(t *testing.T, nw *cluster.Network) {
	if err := nw.CanCut(); err != nil {
		t.Skipf("needs namespaces and nft: %v", err)
	}
}

// run takes the pipeline through 1, 3, 2 and 1 shards. It calls midway just before the rolling update.
func (tr *trial) run(midway func()) {
	// A few copies fill a batch, so that faults meet several batches of one partition in flight.
	tr.configure(tr.file.name+"-copies", "max.message.bytes", "200")
	tr.step("start one worker", func() { tr.launch(tr.workers[0], tr.file) })
	// Later workers restore from both plain and compressed batches.
	tr.configure(tr.file.name+".changelog", "compression.type", "zstd")
	tr.disturb(0.08, againstBrokers)
	tr.grow()
	tr.disturb(0.35, againstAll, blow{freeze, 1, 1})
	midway()
	tr.update()
	tr.disturb(0.6, againstAll, blow{cutOff, 1, 1})
	tr.shrink(2)
	tr.disturb(0.85, againstAll, blow{kill, 1, 1})
	tr.shrink(1)
	tr.disturb(1, againstAll)
	tr.finish()
	for _, step := range slices.Sorted(maps.Keys(tr.pauses)) {
		tr.t.Logf("pauses: %s: %v", step, tr.pauses[step])
	}
}

// disturb deals the blows of the short form, and then random ones until the given share of -workers.for has passed.
func (tr *trial) disturb(until float64, random []blow, short ...blow) {
	tr.t.Helper()
	if *pausesFlag > 0 {
		if tr.results.layout().Shards == 3 {
			tr.measurePauses()
		}
		return
	}
	for _, b := range short {
		tr.strike(b)
	}
	for time.Since(tr.began).Seconds() < until*forFlag.Seconds() {
		if len(tr.deck) == 0 {
			tr.deck = shuffled(tr, random)
		}
		tr.strike(tr.deck[0])
		tr.deck = tr.deck[1:]
	}
}

// measurePauses strikes one worker at a time, each time after the standby has had time to catch up.
func (tr *trial) measurePauses() {
	tr.t.Helper()
	for _, b := range slices.Repeat(againstWorkers, *pausesFlag) {
		tr.step("no fault", func() {
			tr.awaitGroup(tr.workers...)
			time.Sleep(3 * time.Second)
		})
		tr.strike(b)
	}
}
