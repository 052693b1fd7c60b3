package route

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/meta"
)

// anyNode serves what needs no particular node, and gives the error for what has no leader.
const anyNode = -1

// part is one node's share of a request.
type part struct {
	node int32
	req  kmsg.Request
}

// split divides a request of the highest version among the nodes, without modifying it. It
// returns nothing if any node will do; that includes the controller's requests.
func split(im *meta.Image, req kmsg.Request) []part {
	ofGroup := func(id string) int32 { return coordinator(im, topicname.ConsumerOffsets, id) }
	ofTxn := func(id string) int32 { return coordinator(im, topicname.TransactionState, id) }
	if id, ok := coord.GroupOf(req); ok {
		return []part{{ofGroup(id), req}}
	}
	if id := transactionalIDOf(req); id != nil {
		return []part{{ofTxn(*id), req}}
	}
	switch r := req.(type) {
	case *kmsg.ListGroupsRequest, *kmsg.ListTransactionsRequest, *kmsg.DescribeLogDirsRequest:
		return everywhere(im, req)
	case *kmsg.OffsetFetchRequest:
		c := *r
		return partsOf(&c, &c.Groups, byNode(r.Groups, func(g kmsg.OffsetFetchRequestGroup) int32 { return ofGroup(g.Group) }))
	case *kmsg.DescribeGroupsRequest:
		c := *r
		return partsOf(&c, &c.Groups, byNode(r.Groups, ofGroup))
	case *kmsg.ConsumerGroupDescribeRequest:
		c := *r
		return partsOf(&c, &c.Groups, byNode(r.Groups, ofGroup))
	case *kmsg.ShareGroupDescribeRequest:
		c := *r
		return partsOf(&c, &c.GroupIDs, byNode(r.GroupIDs, ofGroup))
	case *kmsg.DescribeShareGroupOffsetsRequest:
		c := *r
		return partsOf(&c, &c.Groups, byNode(r.Groups, func(g kmsg.DescribeShareGroupOffsetsRequestGroup) int32 { return ofGroup(g.GroupID) }))
	case *kmsg.DeleteGroupsRequest:
		c := *r
		return partsOf(&c, &c.Groups, byNode(r.Groups, ofGroup))
	case *kmsg.DescribeTransactionsRequest:
		c := *r
		return partsOf(&c, &c.TransactionalIDs, byNode(r.TransactionalIDs, ofTxn))
	case *kmsg.DescribeConfigsRequest:
		c := *r
		return partsOf(&c, &c.Resources, byNode(r.Resources, func(e kmsg.DescribeConfigsRequestResource) int32 {
			return configOwner(im, e.ResourceType, e.ResourceName)
		}))
	case *kmsg.AlterConfigsRequest:
		c := *r
		return partsOf(&c, &c.Resources, byNode(r.Resources, func(e kmsg.AlterConfigsRequestResource) int32 {
			return configOwner(im, e.ResourceType, e.ResourceName)
		}))
	case *kmsg.IncrementalAlterConfigsRequest:
		c := *r
		return partsOf(&c, &c.Resources, byNode(r.Resources, func(e kmsg.IncrementalAlterConfigsRequestResource) int32 {
			return configOwner(im, e.ResourceType, e.ResourceName)
		}))
	}
	return splitByLeader(im, req)
}

func splitByLeader(im *meta.Image, req kmsg.Request) []part {
	switch r := req.(type) {
	case *kmsg.ListOffsetsRequest:
		c := *r
		return partsOf(&c, &c.Topics, byLeader(im, r.Topics,
			func(t *kmsg.ListOffsetsRequestTopic) (string, *[]kmsg.ListOffsetsRequestTopicPartition) {
				return t.Topic, &t.Partitions
			},
			func(p kmsg.ListOffsetsRequestTopicPartition) int32 { return p.Partition }))
	case *kmsg.OffsetForLeaderEpochRequest:
		c := *r
		return partsOf(&c, &c.Topics, byLeader(im, r.Topics,
			func(t *kmsg.OffsetForLeaderEpochRequestTopic) (string, *[]kmsg.OffsetForLeaderEpochRequestTopicPartition) {
				return t.Topic, &t.Partitions
			},
			func(p kmsg.OffsetForLeaderEpochRequestTopicPartition) int32 { return p.Partition }))
	case *kmsg.DeleteRecordsRequest:
		c := *r
		return partsOf(&c, &c.Topics, byLeader(im, r.Topics,
			func(t *kmsg.DeleteRecordsRequestTopic) (string, *[]kmsg.DeleteRecordsRequestTopicPartition) {
				return t.Topic, &t.Partitions
			},
			func(p kmsg.DeleteRecordsRequestTopicPartition) int32 { return p.Partition }))
	case *kmsg.DescribeProducersRequest:
		c := *r
		return partsOf(&c, &c.Topics, byLeader(im, r.Topics,
			func(t *kmsg.DescribeProducersRequestTopic) (string, *[]int32) { return t.Topic, &t.Partitions },
			func(p int32) int32 { return p }))
	}
	return nil
}

// merge adds the response to one part to that of another.
func merge(into, more kmsg.Response) {
	switch r := into.(type) {
	case *kmsg.ListGroupsResponse:
		m := more.(*kmsg.ListGroupsResponse)
		r.ErrorCode, r.Groups = cmp.Or(r.ErrorCode, m.ErrorCode), append(r.Groups, m.Groups...)
	case *kmsg.ListTransactionsResponse:
		m := more.(*kmsg.ListTransactionsResponse)
		r.ErrorCode, r.TransactionStates = cmp.Or(r.ErrorCode, m.ErrorCode), append(r.TransactionStates, m.TransactionStates...)
	case *kmsg.DescribeLogDirsResponse:
		m := more.(*kmsg.DescribeLogDirsResponse)
		r.ErrorCode, r.Dirs = cmp.Or(r.ErrorCode, m.ErrorCode), append(r.Dirs, m.Dirs...)
	case *kmsg.OffsetFetchResponse:
		r.Groups = append(r.Groups, more.(*kmsg.OffsetFetchResponse).Groups...)
	case *kmsg.DescribeGroupsResponse:
		r.Groups = append(r.Groups, more.(*kmsg.DescribeGroupsResponse).Groups...)
	case *kmsg.ConsumerGroupDescribeResponse:
		r.Groups = append(r.Groups, more.(*kmsg.ConsumerGroupDescribeResponse).Groups...)
	case *kmsg.ShareGroupDescribeResponse:
		r.Groups = append(r.Groups, more.(*kmsg.ShareGroupDescribeResponse).Groups...)
	case *kmsg.DescribeShareGroupOffsetsResponse:
		r.Groups = append(r.Groups, more.(*kmsg.DescribeShareGroupOffsetsResponse).Groups...)
	case *kmsg.DeleteGroupsResponse:
		r.Groups = append(r.Groups, more.(*kmsg.DeleteGroupsResponse).Groups...)
	case *kmsg.DescribeTransactionsResponse:
		r.TransactionStates = append(r.TransactionStates, more.(*kmsg.DescribeTransactionsResponse).TransactionStates...)
	case *kmsg.DescribeConfigsResponse:
		r.Resources = append(r.Resources, more.(*kmsg.DescribeConfigsResponse).Resources...)
	case *kmsg.AlterConfigsResponse:
		r.Resources = append(r.Resources, more.(*kmsg.AlterConfigsResponse).Resources...)
	case *kmsg.IncrementalAlterConfigsResponse:
		r.Resources = append(r.Resources, more.(*kmsg.IncrementalAlterConfigsResponse).Resources...)
	case *kmsg.ListOffsetsResponse:
		r.Topics = mergeTopics(r.Topics, more.(*kmsg.ListOffsetsResponse).Topics,
			func(t *kmsg.ListOffsetsResponseTopic) (string, *[]kmsg.ListOffsetsResponseTopicPartition) {
				return t.Topic, &t.Partitions
			})
	case *kmsg.OffsetForLeaderEpochResponse:
		r.Topics = mergeTopics(r.Topics, more.(*kmsg.OffsetForLeaderEpochResponse).Topics,
			func(t *kmsg.OffsetForLeaderEpochResponseTopic) (string, *[]kmsg.OffsetForLeaderEpochResponseTopicPartition) {
				return t.Topic, &t.Partitions
			})
	case *kmsg.DeleteRecordsResponse:
		r.Topics = mergeTopics(r.Topics, more.(*kmsg.DeleteRecordsResponse).Topics,
			func(t *kmsg.DeleteRecordsResponseTopic) (string, *[]kmsg.DeleteRecordsResponseTopicPartition) {
				return t.Topic, &t.Partitions
			})
	case *kmsg.DescribeProducersResponse:
		r.Topics = mergeTopics(r.Topics, more.(*kmsg.DescribeProducersResponse).Topics,
			func(t *kmsg.DescribeProducersResponseTopic) (string, *[]kmsg.DescribeProducersResponseTopicPartition) {
				return t.Topic, &t.Partitions
			})
	}
}

// transactionalIDOf returns the ID of a request for a single transaction coordinator, or nil.
func transactionalIDOf(req kmsg.Request) *string {
	switch r := req.(type) {
	case *kmsg.InitProducerIDRequest:
		return r.TransactionalID
	case *kmsg.AddPartitionsToTxnRequest:
		return &r.TransactionalID
	case *kmsg.AddOffsetsToTxnRequest:
		return &r.TransactionalID
	case *kmsg.EndTxnRequest:
		return &r.TransactionalID
	}
	return nil
}

// configOwner returns the node that a config resource names.
func configOwner(im *meta.Image, kind kmsg.ConfigResourceType, name string) int32 {
	id, err := strconv.ParseInt(name, 10, 32)
	if kind != kmsg.ConfigResourceTypeBroker || err != nil || im.Broker(int32(id)) == nil {
		return anyNode
	}
	return int32(id)
}

func everywhere(im *meta.Image, req kmsg.Request) (parts []part) {
	for b := range im.Brokers() {
		if !b.Fenced {
			parts = append(parts, part{b.NodeID, req})
		}
	}
	return parts
}

func byNode[E any](list []E, node func(E) int32) map[int32][]E {
	shares := map[int32][]E{}
	for _, e := range list {
		n := node(e)
		shares[n] = append(shares[n], e)
	}
	return shares
}

// byLeader divides topics by the leaders of their partitions. fields returns a topic's name
// and partitions.
func byLeader[T, P any](im *meta.Image, topics []T, fields func(*T) (string, *[]P), index func(P) int32) map[int32][]T {
	shares := map[int32][]T{}
	for _, t := range topics {
		name, partitions := fields(&t)
		for node, led := range byNode(*partitions, func(p P) int32 { return leader(im, name, index(p)) }) {
			*partitions = led
			shares[node] = append(shares[node], t)
		}
	}
	return shares
}

// partsOf copies template for each node, with list, one of its fields, set to the node's share.
func partsOf[R, E any](template *R, list *[]E, shares map[int32][]E) (parts []part) {
	for _, node := range slices.Sorted(maps.Keys(shares)) {
		*list = shares[node]
		parts = append(parts, part{node, any(new(*template)).(kmsg.Request)})
	}
	return parts
}

// mergeTopics joins two lists so that each topic appears once.
func mergeTopics[T, P any](topics, more []T, fields func(*T) (string, *[]P)) []T {
	at := map[string]int{}
	var merged []T
	for _, t := range slices.Concat(topics, more) {
		name, partitions := fields(&t)
		if i, ok := at[name]; ok {
			_, all := fields(&merged[i])
			*all = append(*all, *partitions...)
		} else {
			at[name] = len(merged)
			merged = append(merged, t)
		}
	}
	return merged
}
