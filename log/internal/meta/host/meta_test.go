package host

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
)

const metaDir = "data/metadata"

var quiet = slog.New(slog.DiscardHandler)

// TestMain runs the clusters side by side whatever the number of cores, since they mostly wait for ticks.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "10"); err != nil {
		panic(err)
	}
	m.Run()
}

func testID(n byte) meta.ID { return meta.ID{n, 1, 2, 3, 4, 5, 0x40, n, 0x80} }

func openTest(t *testing.T, fs vfs.FS) *Meta {
	t.Helper()
	m, err := Open(context.Background(), testOptions(fs))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

func testOptions(fs vfs.FS) Options {
	return Options{FS: fs, Dir: metaDir, ClusterID: testID(1), Directory: testID(2), Logger: quiet,
		Source: rand.New(rand.NewPCG(1, 2))}
}

// testBroker is a registration of node 1 in its life number life.
func testBroker(life byte) meta.Broker {
	return meta.Broker{NodeID: 1, Directory: testID(2), Incarnation: testID(100 + life), PreviousEpoch: -1,
		Features: meta.SupportedFeatures(), SyncPolicy: "always"}
}

func register(t *testing.T, m *Meta, life byte) *meta.Broker {
	t.Helper()
	b, err := m.RegisterBroker(context.Background(), testBroker(life))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func createTopic(t *testing.T, m *Meta, name string, partitions int32) *meta.Topic {
	t.Helper()
	rs, err := m.CreateTopics(context.Background(), meta.CreateTopics{Topics: []meta.NewTopic{{Name: name, Partitions: partitions, ReplicationFactor: -1}}})
	if err != nil {
		t.Fatal(err)
	}
	if rs[0].Err != nil {
		t.Fatal(rs[0].Err)
	}
	return rs[0].Topic
}

func TestFirstStart(t *testing.T) {
	fs := vfstest.NewMem()
	m := openTest(t, fs)
	if !m.Fresh() || m.Image().ClusterID() != testID(1) || m.Image().Feature(meta.FeatureVersion) != meta.LatestLevel() {
		t.Fatalf("fresh %v, cluster %s, level %d", m.Fresh(), m.Image().ClusterID(), m.Image().Feature(meta.FeatureVersion))
	}
	b := register(t, m, 1)
	if b.Epoch == 0 || b.Epoch != int64(m.Image().Index()) {
		t.Errorf("broker epoch %d at index %d", b.Epoch, m.Image().Index())
	}
	for _, name := range []string{topicname.ConsumerOffsets, topicname.TransactionState} {
		topic := m.Image().TopicByName(name)
		if topic == nil || len(topic.Partitions) != 16 || !topic.Internal || !topic.Cleans("compact") || topic.Cleans("delete") {
			t.Fatalf("topic %s: %+v", name, topic)
		}
		if p := topic.Partitions[7]; p.Leader != 1 || p.LeaderEpoch != 0 || len(p.ISR) != 1 || p.Replicas[0].Directory != testID(2) {
			t.Errorf("partition %+v", p)
		}
	}
}

func TestRestartKeepsMetadataAndRaisesEpochs(t *testing.T) {
	fs := vfstest.NewMem()
	ctx := context.Background()
	m := openTest(t, fs)
	first := register(t, m, 1)
	topic := createTopic(t, m, "clicks", 3)
	ids, err := Ask[meta.ProducerIDs](ctx, m, meta.AllocateProducerIDs{NodeID: 1, BrokerEpoch: first.Epoch})
	if err != nil || ids != (meta.ProducerIDs{First: 0, Count: 1000}) {
		t.Fatal(ids, err)
	}
	for life := byte(2); life < 5; life++ {
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		m = openTest(t, fs)
		if m.Fresh() {
			t.Fatal("fresh after a restart")
		}
		if got := m.Image().Topic(topic.ID).Partitions[2].LeaderEpoch; got != int32(life)-2 {
			t.Fatalf("leader epoch %d before registration %d", got, life)
		}
		b := register(t, m, life)
		if b.Epoch <= first.Epoch {
			t.Fatalf("broker epoch %d after %d", b.Epoch, first.Epoch)
		}
		for other := range m.Image().Topics() {
			for _, p := range other.Partitions {
				if p.LeaderEpoch != int32(life)-1 {
					t.Fatalf("life %d: leader epoch of %s/%d is %d", life, other.Name, p.Index, p.LeaderEpoch)
				}
			}
		}
	}
	if _, err := Ask[meta.ProducerIDs](ctx, m, meta.AllocateProducerIDs{NodeID: 1, BrokerEpoch: first.Epoch}); !errors.Is(err, kerr.StaleBrokerEpoch) {
		t.Errorf("a block for the first life: %v", err)
	}
	ids, err = Ask[meta.ProducerIDs](ctx, m, meta.AllocateProducerIDs{NodeID: 1, BrokerEpoch: m.Image().Broker(1).Epoch})
	if err != nil || ids.First != 1000 {
		t.Error(ids, err)
	}
}

func TestMetaACLs(t *testing.T) {
	m := openTest(t, vfstest.NewMem())
	ctx := t.Context()
	a := acl.Entry{Resource: acl.Topic, Name: "a", Pattern: acl.Literal, Principal: "User:ada", Host: acl.AnyName,
		Operation: acl.Read, Permission: acl.Allow}
	b := a
	b.Name = "b"
	errs, err := Ask[[]error](ctx, m, meta.CreateACLs{Entries: []acl.Entry{a, b, a, {}}})
	if err != nil || errs[0] != nil || errs[1] != nil || errs[2] != nil || errs[3] == nil {
		t.Fatal(errs, err)
	}
	if m.Image().ACLs().Len() != 2 {
		t.Errorf("%d entries", m.Image().ACLs().Len())
	}
	all := acl.Filter{Resource: acl.AnyResource, Pattern: acl.AnyPattern, Operation: acl.AnyOperation, Permission: acl.AnyPermission}
	one := all
	one.Name = &b.Name
	deleted, err := Ask[[]meta.ACLDeletion](ctx, m, meta.DeleteACLs{Filters: []acl.Filter{one, {}, all}})
	if err != nil || deleted[1].Err == nil || !slices.Equal(deleted[0].Deleted, []acl.Entry{b}) || !slices.Equal(deleted[2].Deleted, []acl.Entry{a, b}) {
		t.Fatal(deleted, err)
	}
	if m.Image().ACLs().Len() != 0 {
		t.Errorf("%d entries are left", m.Image().ACLs().Len())
	}
}
