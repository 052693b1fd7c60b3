package route

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/meta"
)

func TestSplit(t *testing.T) {
	type parts = map[int32]kmsg.Request
	im := apply(t, threeNodes(t), elect(ordersID, 5, -1), &meta.Broker{NodeID: 4, Fenced: true})
	producers := func(partitions ...int32) kmsg.Request {
		return &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "orders", Partitions: partitions}}}
	}
	groups := func(ids ...string) kmsg.Request {
		return &kmsg.DescribeGroupsRequest{Version: 5, Groups: ids, IncludeAuthorizedOperations: true}
	}
	configs := func(kind kmsg.ConfigResourceType, names ...string) kmsg.Request {
		req := &kmsg.DescribeConfigsRequest{}
		for _, name := range names {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name})
		}
		return req
	}
	const broker, topic = kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeTopic
	join, end, list := &kmsg.JoinGroupRequest{Group: keyOf(2)}, &kmsg.EndTxnRequest{TransactionalID: keyOf(3)}, &kmsg.ListGroupsRequest{}
	for name, c := range map[string]struct {
		req  kmsg.Request
		want parts
	}{
		"to the controller":          {&kmsg.CreateTopicsRequest{}, parts{}},
		"an idempotent producer":     {&kmsg.InitProducerIDRequest{}, parts{}},
		"to a group's coordinator":   {join, parts{2: join}},
		"to a producer's":            {end, parts{3: end}},
		"to every node that is up":   {list, parts{1: list, 2: list, 3: list}},
		"by coordinator":             {groups(keyOf(3), keyOf(1)), parts{1: groups(keyOf(1)), 3: groups(keyOf(3))}},
		"by leader, if there is one": {producers(0, 1, 3, 5, 99), parts{1: producers(0, 3), 2: producers(1), anyNode: producers(5, 99)}},
		"by the broker named":        {configs(broker, "2", "", "9"), parts{2: configs(broker, "2"), anyNode: configs(broker, "", "9")}},
		"a topic named as a broker":  {configs(topic, "2"), parts{anyNode: configs(topic, "2")}},
	} {
		before, got := c.req.AppendTo(nil), parts{}
		for _, p := range split(im, c.req) {
			got[p.node] = p.req
		}
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
		if !bytes.Equal(c.req.AppendTo(nil), before) {
			t.Errorf("%s: the request was modified", name)
		}
	}
}

func TestMergeListsATopicOnce(t *testing.T) {
	type topic = kmsg.DeleteRecordsResponseTopic
	of := func(name string, partitions ...int32) topic {
		t := topic{Topic: name}
		for _, p := range partitions {
			t.Partitions = append(t.Partitions, kmsg.DeleteRecordsResponseTopicPartition{Partition: p})
		}
		return t
	}
	got := &kmsg.DeleteRecordsResponse{Topics: []topic{of("a", 0), of("b", 0)}}
	merge(got, &kmsg.DeleteRecordsResponse{Topics: []topic{of("c", 1), of("a", 1, 2)}})
	if want := []topic{of("a", 0, 1, 2), of("b", 0), of("c", 1)}; !reflect.DeepEqual(got.Topics, want) {
		t.Errorf("got %+v, want %+v", got.Topics, want)
	}
}

// A list without the groups of a coordinator that is loading must not look complete.
func TestMergeKeepsAnyNodesError(t *testing.T) {
	got := &kmsg.ListGroupsResponse{}
	merge(got, &kmsg.ListGroupsResponse{ErrorCode: 14})
	merge(got, &kmsg.ListGroupsResponse{Groups: make([]kmsg.ListGroupsResponseGroup, 2)})
	if got.ErrorCode != 14 || len(got.Groups) != 2 {
		t.Errorf("%+v", got)
	}
}
