package logview

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

// Cluster describes the nodes and the health of their partitions.
type Cluster struct {
	ID string `json:"id"`
	// Detailed is true if a Millrace node reported the status. Otherwise it is derived from the
	// metadata, which has no roles or disks, and only the topics that the user may describe.
	Detailed        bool     `json:"detailed"`
	Nodes           []Node   `json:"nodes"`
	Partitions      int      `json:"partitions"`
	Offline         int      `json:"offline"`
	UnderReplicated int      `json:"under_replicated"`
	Problems        []string `json:"problems"`
	// Diagnosis has the problems with their kinds. From the metadata, it also has those of partitions.
	Diagnosis []clusterapi.Problem `json:"-"`

	// Only a Detailed status has the rest; see clusterapi.Status.
	Cuts                 []clusterapi.Cut   `json:"cuts,omitempty"`
	Backup               *clusterapi.Backup `json:"backup,omitempty"`
	OfflineSince         time.Time          `json:"offline_since,omitzero"`
	UnderReplicatedSince time.Time          `json:"under_replicated_since,omitzero"`
	// Stale means that there is no majority, so leaders and in-sync replicas are out of date.
	Stale bool `json:"stale,omitempty"`
}

// Node is a broker. See clusterapi.Node for the fields.
type Node struct {
	ID             int32            `json:"id"`
	Address        string           `json:"address,omitempty"` // for clients
	Rack           string           `json:"rack,omitempty"`
	State          clusterapi.State `json:"state"`
	Since          time.Time        `json:"since,omitzero"`
	Controller     bool             `json:"controller,omitempty"`
	Voter          bool             `json:"voter,omitempty"`
	Retiring       bool             `json:"retiring,omitempty"`
	Leads          int              `json:"leads"`
	Replicas       int              `json:"replicas"`
	OutOfSync      int              `json:"out_of_sync"`
	DiskUsedBytes  int64            `json:"disk_used_bytes,omitempty"`
	DiskTotalBytes int64            `json:"disk_total_bytes,omitempty"`
}

// Cluster describes the nodes, including those that are down.
func (v *View) Cluster(ctx context.Context) Cluster {
	var c Cluster
	s, brokers, err := v.status(ctx)
	if s != nil {
		c = fromStatus(s)
	} else {
		if err != nil {
			v.note("the nodes' roles and disks are missing: %v", err)
		}
		c = v.fromMetadata(ctx)
	}
	if v.meta.ClusterID != nil {
		c.ID = *v.meta.ClusterID
	}
	for _, b := range v.meta.Brokers {
		brokers = append(brokers, kmsg.DescribeClusterResponseBroker{NodeID: b.NodeID, Host: b.Host, Port: b.Port})
	}
	for _, b := range brokers {
		if i := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.ID == b.NodeID }); i >= 0 && b.Port > 0 {
			c.Nodes[i].Address = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		}
	}
	return c
}

// status returns no status and no error if the brokers are not Millrace nodes. Unlike those of the metadata, its
// brokers include the ones that are down (KIP-1073).
func (v *View) status(ctx context.Context) (*clusterapi.Status, []kmsg.DescribeClusterResponseBroker, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	clusterapi.Put(&req.UnknownTags, clusterapi.StatusRequest{})
	resp, err := req.RequestWith(ctx, timed{v.cluster, 2 * v.opts.Timeout}) // the node waits for its peers in turn
	if err != nil {
		return nil, nil, err
	}
	if err := codeError(resp.ErrorCode, describeCluster); err != nil {
		return nil, resp.Brokers, err
	}
	s, err := clusterapi.Get[clusterapi.Status](&resp.UnknownTags)
	return s, resp.Brokers, err
}

func fromStatus(s *clusterapi.Status) Cluster {
	r := s.Replication
	c := Cluster{Detailed: true, Nodes: []Node{}, Partitions: r.Partitions, Offline: r.Offline, UnderReplicated: r.UnderReplicated,
		Problems: append([]string{}, s.Problems()...), Diagnosis: s.Diagnose(),
		Stale: s.LacksMajority(), Cuts: s.Cuts, Backup: s.Backup, OfflineSince: r.OfflineSince, UnderReplicatedSince: r.UnderReplicatedSince}
	for _, n := range s.Nodes {
		c.Nodes = append(c.Nodes, Node{ID: n.ID, Rack: n.Rack, State: n.State, Controller: n.ID == s.Controller, Voter: n.Voter,
			Since: n.Since, Retiring: n.Retiring, Leads: n.Leads, Replicas: n.Replicas, OutOfSync: n.OutOfSync,
			DiskUsedBytes: n.DiskUsedBytes, DiskTotalBytes: n.DiskTotalBytes})
	}
	return c
}

// fromMetadata names no controller, because Kafka's metadata names a random broker as that.
func (v *View) fromMetadata(ctx context.Context) Cluster {
	c, nodes := Cluster{Nodes: []Node{}, Problems: []string{}}, map[int32]*Node{}
	answers := askNodes[*kmsg.MetadataResponse](ctx, v, toAll(v, func() *kmsg.MetadataRequest {
		return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	}))
	for _, b := range v.meta.Brokers {
		n := &Node{ID: b.NodeID, State: clusterapi.Up}
		if answers[n.ID] == nil {
			n.State = clusterapi.Unreachable
		}
		if b.Rack != nil {
			n.Rack = *b.Rack
		}
		nodes[n.ID] = n
	}
	for _, t := range v.topics {
		for i := range t.Partitions {
			c.count(&t.Partitions[i], nodes)
		}
	}
	for _, id := range sortedKeys(nodes) {
		c.Nodes = append(c.Nodes, *nodes[id])
		if state := nodes[id].State; state != clusterapi.Up {
			p := clusterapi.Problem{Kind: clusterapi.NodeDown, Node: id, Text: fmt.Sprintf("node %d is %s", id, state)}
			if state == clusterapi.Unreachable {
				p.Kind = clusterapi.NodeUnreachable
			}
			c.Problems, c.Diagnosis = append(c.Problems, p.Text), append(c.Diagnosis, p)
		}
	}
	if c.Offline > 0 {
		c.Diagnosis = append(c.Diagnosis, clusterapi.Problem{Kind: clusterapi.Offline, Text: fmt.Sprintf("no leader in %d of %d partitions", c.Offline, c.Partitions)})
	}
	if n := c.UnderReplicated; n > 0 {
		c.Diagnosis = append(c.Diagnosis, clusterapi.Problem{Kind: clusterapi.UnderReplicated, Text: fmt.Sprintf("replicas are out of sync in %d of %d partitions", n, c.Partitions)})
	}
	return c
}

// count adds a partition to the totals. A node that has replicas but is not listed is down.
func (c *Cluster) count(p *kmsg.MetadataResponseTopicPartition, nodes map[int32]*Node) {
	c.Partitions++
	switch partitionState(p) {
	case offline:
		c.Offline++
	case underReplicated:
		c.UnderReplicated++
	}
	for _, id := range p.Replicas {
		if nodes[id] == nil {
			nodes[id] = &Node{ID: id, State: clusterapi.Down}
		}
		nodes[id].Replicas++
		if id == p.Leader {
			nodes[id].Leads++
		}
		if !slices.Contains(p.ISR, id) {
			nodes[id].OutOfSync++
		}
	}
}
