package importer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/log"
)

func TestRefusedTopics(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		m.from = tieredSite(m.T)
		m.from.create("tiered", 1, "remote.storage.enable=true")
		for _, name := range []string{"_schemas", "third", "orders"} {
			m.from.create(name, 1)
			m.from.write(name, "a=1")
		}
		m.to.create("_schemas", 1)
		m.to.create("third", 1, foreign)
		for _, err := range []error{m.importer().Plan(m.Context()), m.cutOver()} {
			fails(m, err, "topic _schemas exists at the target", "topic third exists at the target", "has no tier")
		}
		equal(m, m.to.consume("_schemas", client.ReadCommitted)+m.to.consume("third", client.ReadCommitted), "[0,0)[0,0)")
		must(m, m.importer("!_schemas", "!t*").Plan(m.Context()))
		fails(m, m.importer("order").Plan(m.Context()), "no topic to import")
		fails(m, New(m.to, m.to, Options{}).Plan(m.Context()), "the same cluster")

		must(m, m.from.DeleteTopics(m.Context(), "orders"))
		must(m, m.importer("orders").Copy(m.Context(), false))
		equal(m, strings.Contains(fmt.Sprint(m.said), "topic orders, which the source no longer has"), true)
		m.from.create("orders", 1)
		fails(m, m.copy(), "topic orders was deleted and recreated at the source")
	})
}

func TestTopicIDs(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		id := func(s *site) [16]byte { return s.admin().target.layout.Load().topics["orders"].id }
		m.from.create("orders", 1)
		m.from.create("shop.splits", 1)
		m.from.commit(group{name: "shop"}, "orders", offset{})
		must(m, m.copy())
		equal(m, id(m.to), id(m.from))
		must(m, m.to.DeleteTopics(m.Context(), "orders"))
		must(m, m.importer().Plan(m.Context()))
		equal(m, strings.Contains(fmt.Sprint(m.said), "pipeline shop cannot continue"), true)
		must(m, m.cutOver())
		equal(m, id(m.to) == id(m.from), false)
		must(m, m.cutOver()) // it still knows the topic
	})
}

func TestTheTargetGuardsAnImport(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		s := m.to
		key, value, _ := strings.Cut(foreign, "=")
		s.create("own", 1)
		s.create("moving", 1, foreign)
		fails(m, s.CreateTopics(m.Context(), client.TopicSpec{Name: "bad", Configs: map[string]string{key: "kafka"}}), "is not CLUSTER/TOPIC")
		fails(m, s.set(ofTopic, "own", key, value), "only when a topic is created")
		fails(m, s.inject("own", 0, 0, -1), "is not being imported")
		fails(m, s.inject("moving", 0, 0, 7), "lacks bit 62")
		must(m, s.inject("moving", 0, 3, -1))
		fails(m, s.inject("moving", 0, 5, -1), "the log ends at 4")
		fails(m, s.inject("moving", 4, 3, -1), "the log ends at 4")
		added := s.send(&kmsg.AddPartitionsToTxnRequest{TransactionalID: "t", Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "moving", Partitions: []int32{0}}}})
		equal(m, added.(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode, kerr.PolicyViolation.Code)
		s.send(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: ofTopic, ResourceName: "moving"}}})
		equal(m, s.config(ofTopic, "moving", key), value)

		s.allow("User:ann", "*")
		s.Client = client.New(s.node.Session(log.SessionOptions{Principal: "User:ann"}), client.Options{})
		for _, err := range []error{
			s.CreateTopics(m.Context(), client.TopicSpec{Name: "new", Configs: map[string]string{key: value}}),
			s.inject("moving", 4, 4, -1),
			s.DeleteRecords(m.Context(), first("moving"), 4),
			s.admin().open(m.Context(), []string{"moving"}),
		} {
			fails(m, err, "CLUSTER_AUTHORIZATION_FAILED")
		}
	})
}

func (s *site) allow(principal, topic string) {
	s.send(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: topic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: principal, Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}})
}
