//go:build unix

package recovery

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"syscall"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const totals = `pipeline: totals
options: {workers: 2, state_partitions: 4}
sources:
  orders: {topic: orders, schema: {shop: int64, cents: int64}}
operators:
  sums: {from: orders, aggregate: {by: [shop], compute: {cents: sum(cents)}}}
sinks:
  out: {from: sums, topic: sums, key: shop}
`

// readOnlyKeys returns the environment of credentials that can only list and read.
func readOnlyKeys(t *testing.T, store *rig.Store) []string {
	role, err := credentials.NewSTSAssumeRole(store.Endpoint(), credentials.STSAssumeRoleOptions{AccessKey: rig.AccessKey, SecretKey: rig.SecretKey,
		Policy: `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject","s3:ListBucket"],"Resource":["arn:aws:s3:::*"]}]}`})
	if err != nil {
		t.Fatal(err)
	}
	keys, err := role.GetWithContext(nil)
	if err != nil {
		t.Fatal(err)
	}
	return []string{"AWS_ACCESS_KEY_ID=" + keys.AccessKeyID, "AWS_SECRET_ACCESS_KEY=" + keys.SecretAccessKey, "AWS_SESSION_TOKEN=" + keys.SessionToken}
}

func wantRefusal(t *testing.T, p *rig.Process, text string) {
	t.Helper()
	if err := p.Wait(); err == nil || !strings.Contains(p.Output(), text) {
		t.Fatalf("%v, want a refusal with %q", err, text)
	}
}

func TestDrillAndRestoreOfThreeNodes(t *testing.T) {
	store := rig.StartMinIO(t)
	old := newSite(t, store)
	old.startThree()
	old.await("topic create history --partitions 1 -c remote.storage.enable=true -c local.retention.ms=1", "")
	old.must("tiered\n", "produce history")
	old.await("topic describe history -o json", `"local_start": 1`)
	old.must("local\n", "produce jobs")
	old.backUp()

	readOnly := readOnlyKeys(t, store)
	drill := newSite(t, store, readOnly...)
	wantRefusal(t, drill.startRestore(""), "a running cluster owns")
	drill.restore("--tier-read-only")
	drill.startNode("--tier-read-only --data " + drill.data)
	drill.await("consume history", "tiered")
	drill.await("consume jobs", "local")
	drill.must("", "topic delete history")
	old.backUp()
	old.kill()
	wantRefusal(t, newSite(t, store, readOnly...).startRestore(""), "claim the tier")

	restored := newSite(t, store)
	for _, step := range []string{"checking", "downloading", "claiming"} {
		p := restored.startRestore("")
		testwait.Until(t, step, func() bool { return strings.Contains(p.Output(), step) })
		p.Kill()
	}
	wantRefusal(t, restored.background("server --listen none --admin-listen none --registry-listen none --data "+restored.data), "unfinished restore")
	restored.restore("")
	restored.startThree()
	topics, err := kadm.NewClient(restored.client()).ListTopicsWithInternal(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if len(p.ISR) != 3 {
			t.Errorf("after cluster wait, %s/%d is in sync on %v", p.Topic, p.Partition, p.ISR)
		}
	})
	restored.must("", "cluster rebalance --yes")
	restored.await("consume history", "tiered")
	restored.await("consume jobs", "local")
	restored.backUp()
}

func TestPipelineFromKafkaLosesEveryDisk(t *testing.T) {
	store, k := rig.StartMinIO(t), kafka.Start(t, kafka.Options{Brokers: 1})
	type order struct{ Shop, Cents int64 }
	want, cents := map[int64]int64{}, int64(0)
	feed := func(s *site) {
		var lines strings.Builder
		for range 3000 {
			cents++
			want[cents%50] += cents
			fmt.Fprintf(&lines, `%d|{"shop":%d,"cents":%d}`+"\n", cents, cents%50, cents)
		}
		s.must(lines.String(), "produce orders --key-separator |")
	}
	// run starts two workers with empty disks, and waits until they have counted more orders.
	run := func(s *site) []*rig.Process {
		log := rig.Node{Brokers: s.brokers}
		workers := []*rig.Process{log.Run(t, totals), log.Run(t, totals)}
		s.await("pipeline status totals", "in 2 shards")
		feed(s)
		rig.Until(t, func() error {
			out, err := s.try("", "consume sums")
			got := map[int64]int64{}
			for line := range strings.Lines(out) {
				var o order
				if err := json.Unmarshal([]byte(line), &o); err != nil {
					return err
				}
				got[o.Shop] = o.Cents
			}
			if !maps.Equal(got, want) {
				return fmt.Errorf("the totals are %v (%v), want %v", got, err, want)
			}
			return nil
		})
		return workers
	}

	source := &site{t: t, brokers: k.Brokers()}
	source.must("", "topic create orders --partitions 4")
	for _, w := range run(source) {
		if err := w.Stop(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	feed(source)

	imported := newSite(t, store)
	imported.startThree()
	imported.must("", "cluster import --source "+k.Brokers())
	imported.await("cluster import --cut-over --yes --source "+k.Brokers(), "")
	workers := run(imported)
	workers[0].Freeze() // so the backup has rows between the shards, and input that nobody has read
	feed(imported)
	imported.backUp()
	imported.kill()
	for _, w := range workers {
		w.Kill()
	}

	restored := newSite(t, store)
	restored.restore("")
	restored.startThree()
	run(restored)
}
