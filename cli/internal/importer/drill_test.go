package importer

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/restoredtopic"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/storage/dirstore"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

// withDrill makes the source a copy of a target that has three orders, and what prepare adds.
func (m *move) withDrill(prepare func()) {
	disk, bucket := vfstest.NewMem(), vfstest.NewMem()
	must(m, bucket.MkdirAll("tier"))
	m.to = newSite(m.T, log.Options{FS: disk, Tier: dirstore.New(bucket, "tier")})
	m.to.create("orders", 1, "min.insync.replicas=1", "segment.ms=1000")
	m.to.write("orders", "a=1", "b=2", "c=3")
	prepare()
	m.from = newSite(m.T, log.Options{FS: disk.KillClone()})
	m.from.tamper = func(_ kmsg.Request, resp kmsg.Response) error {
		if r, ok := resp.(*kmsg.MetadataResponse); ok {
			r.Brokers[0].Host = "drill"
		}
		return nil
	}
}

// The cut-over brought back revoked ACLs, and failed for members on either side. Running consumers started over.
func TestOnlyTopicAndOffsetsReturnFromADrill(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		billing, modern, workers, pipeline := group{name: "billing"}, group{name: "modern"}, group{name: "workers", share: true}, group{name: "shop"}
		m.withDrill(func() {
			for _, g := range []group{billing, modern, workers} {
				m.to.commit(g, "orders", offset{at: 2})
			}
			m.to.commit(pipeline, "orders", offset{at: 1, metadata: "v1 7"})
		})
		m.from.allow("User:cleanup", "*")
		must(m, m.from.set(kmsg.ConfigResourceTypeBroker, "", "log.retention.ms", "3600000"))
		must(m, m.from.set(kmsg.ConfigResourceTypeGroupConfig, "workers", "share.isolation.level", "read_uncommitted"))
		must(m, m.to.DeleteTopics(m.Context(), "orders"))
		must(m, m.copy())
		for _, s := range []*site{m.from, m.to} {
			s.send(&kmsg.JoinGroupRequest{Group: "billing", InstanceID: new("one"), SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000,
				ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}})
		}
		hidden, err := m.importer().target.refresh(m.Context())
		must(m, err)
		m.to.send(&kmsg.OffsetCommitRequest{Group: "modern", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: "orders", TopicID: hidden.topics["orders"].id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 9}},
		}}})
		assigned := func() int {
			subscribed := []string{"orders"}
			consumer := m.to.send(&kmsg.ConsumerGroupHeartbeatRequest{Group: "modern", MemberID: "m", RebalanceTimeoutMillis: 30_000,
				SubscribedTopicNames: subscribed, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}).(*kmsg.ConsumerGroupHeartbeatResponse)
			worker := m.to.send(&kmsg.ShareGroupHeartbeatRequest{GroupID: "workers", MemberID: "w", SubscribedTopicNames: subscribed}).(*kmsg.ShareGroupHeartbeatResponse)
			return len(consumer.Assignment.Topics) + len(worker.Assignment.TopicPartitions)
		}
		equal(m, assigned(), 0)
		_, err = m.to.DescribeTopic(m.Context(), "orders")
		fails(m, err, "unknown topic")

		must(m, m.cutOver())
		equal(m, m.said[len(m.said)-1], "waiting 10s, so that running consumers notice the deletion; stop those on librdkafka 2.0 or an untested client, which can keep their old positions")
		equal(m, assigned(), 2)
		m.wantEqual("orders")
		for _, g := range []group{billing, modern, workers} {
			equal(m, m.to.committed(g, "orders"), offset{at: 2})
		}
		equal(m, m.to.committed(pipeline, "orders"), offset{})
		acls, _ := m.to.admin().target.acls(m.Context())
		equal(m, len(acls), 0)
		equal(m, m.to.config(kmsg.ConfigResourceTypeGroupConfig, "workers", "share.isolation.level"), "read_committed")
		all, _ := m.to.admin().target.describeConfigs(m.Context(), kmsg.ConfigResourceTypeTopic, []string{"orders"})
		equal(m, [2]bool{all["orders"]["retention.ms"].overrides(), all["orders"][minInSync].overrides()}, [2]bool{false, true})
	})
}

func TestRefusedNameIsNotCreatedAutomaticallyAgain(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		m.withDrill(func() {})
		deleteUnderClient := func() {
			must(m, m.to.DeleteTopics(m.Context(), "orders"))
			m.to.send(&kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}})
		}
		deleteUnderClient()
		fails(m, m.importer().Plan(m.Context()), "millrace topic delete orders")
		deleteUnderClient()
		must(m, m.cutOver())
		m.wantEqual("orders")
	})
}

func TestRestoredEndOutlastsNewRecordsAndTheLocalLog(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		m.withDrill(func() {})
		m.to.write("orders", "lost=4")
		mark, err := outputs.MarkEnd(m.Context(), m.to.Client, "orders")
		must(m, err)
		must(m, m.to.DeleteTopics(m.Context(), "orders"))
		must(m, m.cutOver())
		time.Sleep(10 * time.Minute) // until the cluster owns its tier
		must(m, m.to.set(kmsg.ConfigResourceTypeTopic, "orders", "remote.storage.enable", "true"))
		must(m, m.to.set(kmsg.ConfigResourceTypeTopic, "orders", "local.retention.ms", "1000"))
		for range 4 {
			topic, err := m.to.DescribeTopic(m.Context(), "orders")
			must(m, err)
			ends, err := restoredtopic.Ends(m.Context(), m.to.Client, topic)
			must(m, err)
			equal(m, [2]int64{ends[0], mark.Offset(topic, ends, 0)}, [2]int64{3, 3})
			equal(m, restoredtopic.From(topic, mark.TopicID), true)
			m.to.write("orders", "d=5", "e=6")
			time.Sleep(10 * time.Minute)
		}
		const earliestLocal = -4
		local := &replica{TopicPartition: first("orders")}
		m.to.admin().target.listOffsets(m.Context(), m.to.Cluster(), []*replica{local}, earliestLocal, client.ReadUncommitted, func(r *replica) *int64 { return &r.start })
		equal(m, local.start > 7, true)
	})
}
