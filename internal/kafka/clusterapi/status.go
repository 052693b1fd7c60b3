package clusterapi

import (
	"slices"
	"time"
)

// Status is the cluster as one node sees it. DESCRIBE on the cluster covers all of it, except
// that a PartitionFault or BackupFault also needs DESCRIBE on its topic.
type Status struct {
	// From is the node that answered.
	From int32 `json:"from"`
	// Controller is the active controller, or -1 if From reaches none. Then everything that
	// comes from the metadata is as From last saw it.
	Controller int32 `json:"controller"`
	// NeedsLevel is the feature level to finalize before a node can join; 0 once it is.
	NeedsLevel int16 `json:"needs_level,omitempty"`
	// Rotating is set while the nodes trust two authorities.
	Rotating bool `json:"rotating,omitempty"`
	// DefaultReplicas is the replication factor that a new topic would get from From.
	DefaultReplicas int `json:"default_replicas,omitempty"`
	// RetiredVoters have left Nodes, but the metadata quorum still counts their votes.
	RetiredVoters []int32 `json:"retired_voters,omitempty"`
	// Nodes is ordered by id.
	Nodes       []Node      `json:"nodes"`
	Replication Replication `json:"replication"`
	// Cuts are the broken links between nodes that run, ordered by From and To.
	Cuts []Cut `json:"cuts,omitempty"`
	// Backup is nil if the cluster neither takes nor has backups.
	Backup *Backup `json:"backup,omitempty"`
}

// Cut says that node From cannot reach node To, although both run.
type Cut struct {
	From  int32     `json:"from"`
	To    int32     `json:"to"`
	Since time.Time `json:"since"`
	// Via is the node that relays From's requests, or 0 if none does.
	Via int32 `json:"via,omitempty"`
}

// Node returns the node with an id, or nil.
func (s *Status) Node(id int32) *Node {
	if i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.ID == id }); i >= 0 {
		return &s.Nodes[i]
	}
	return nil
}

// State says whether a node serves clients.
type State string

// The states of a node.
const (
	Up          State = "up"
	Joining     State = "joining"     // admitted, but never registered
	Starting    State = "starting"    // answers, but is still fenced
	Stopping    State = "stopping"    // hands over its partitions
	Unreachable State = "unreachable" // does not answer Status.From, but is not fenced
	CutOff      State = "cut off"     // runs, but is fenced because it does not reach the controller
	Down        State = "down"        // does not answer, and is fenced
)

// Node is one member of the cluster.
type Node struct {
	ID int32 `json:"id"`
	// Address is where other nodes connect; "" for a node without a node listener.
	Address  string `json:"address,omitempty"`
	Rack     string `json:"rack,omitempty"`
	State    State  `json:"state"`
	Retiring bool   `json:"retiring,omitempty"`
	Voter    bool   `json:"voter"`
	// Since is when the node stopped being Up, as far back as a running node remembers.
	Since time.Time `json:"since,omitzero"`
	// Leads and Replicas count partitions, internal ones included.
	Leads    int `json:"leads"`
	Replicas int `json:"replicas"`
	// OutOfSync counts its replicas that are not in the ISR, and BacklogBytes what they lack.
	OutOfSync    int   `json:"out_of_sync"`
	BacklogBytes int64 `json:"backlog_bytes"`
	// SilenceMs is how long the present controller has had no heartbeat from it.
	SilenceMs int64 `json:"silence_ms"`
	// DiskUsedBytes and DiskTotalBytes describe the data directory's volume; 0 if unknown.
	DiskUsedBytes  int64 `json:"disk_used_bytes"`
	DiskTotalBytes int64 `json:"disk_total_bytes"`
	// DamagedReplicas counts its replicas with damaged batches that await a repair.
	DamagedReplicas int       `json:"damaged_replicas,omitempty"`
	DamagedSince    time.Time `json:"damaged_since,omitzero"`
	// Faults are the reasons why a node that answers cannot do all its work.
	Faults []string   `json:"faults,omitempty"`
	Tier   TierFaults `json:"tier_faults,omitzero"`
	// Filling is nil while the disk has ample room.
	Filling *FillingDisk `json:"filling_disk,omitempty"`
	// TierStore names its tier, if that has passed the last check.
	TierStore string `json:"tier,omitempty"`
}

// Answers reports whether Status.From reaches the node.
func (n *Node) Answers() bool {
	return n.State == Up || n.State == Starting || n.State == Stopping || n.State == CutOff
}

// Stays reports whether the node has joined and is not leaving.
func (n *Node) Stays() bool { return !n.Retiring && n.State != Joining }

// Replication counts partitions, internal ones included, by Kafka's definitions.
type Replication struct {
	Partitions int `json:"partitions"`
	// Offline partitions have no leader. The three counts below leave them out.
	Offline int `json:"offline"`
	// UnderReplicated partitions have fewer in-sync replicas than their replication factor,
	// which excludes the replicas that a reassignment is adding.
	UnderReplicated int `json:"under_replicated"`
	// These times belong to the partition that has been so the longest,
	// as far back as a running node remembers.
	OfflineSince         time.Time `json:"offline_since,omitzero"`
	UnderReplicatedSince time.Time `json:"under_replicated_since,omitzero"`
	UnderMinISRSince     time.Time `json:"under_min_isr_since,omitzero"`
	// UnderMinISR partitions refuse acks=all; AtMinISR ones will after one more failure.
	UnderMinISR int `json:"under_min_isr"`
	AtMinISR    int `json:"at_min_isr"`
	// Reassigning partitions are moving, or queued for it.
	Reassigning int `json:"reassigning"`
	// NotPreferred partitions are led by another replica than their first.
	NotPreferred int `json:"not_preferred"`
	// Shortfalls breaks UnderReplicated down.
	Shortfalls []Shortfall `json:"shortfalls,omitempty"`
}

// Shortfall is a number of partitions that have InSync of their Replicas in the ISR.
type Shortfall struct {
	InSync     int `json:"in_sync"`
	Replicas   int `json:"replicas"`
	Partitions int `json:"partitions"`
}
