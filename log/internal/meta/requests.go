package meta

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Request is a Controller input. The Reply carries the same ID.
type Request struct {
	ID   uint64
	Body RequestBody
}

// RequestBody is a metadata change that the Controller can be asked for.
type RequestBody interface {
	// decide validates the request against the controller's image and returns the
	// response and the records to commit. An error rejects the whole request.
	decide(*Controller) (response any, records []Record, err error)
}

// CreateTopics creates topics independently: rejecting one does not affect the others.
// The response is a []TopicResult in request order.
type CreateTopics struct {
	Topics []NewTopic
	// Automatic is set if a client has only used the names.
	Automatic bool
	// ValidateOnly checks the request without applying it.
	ValidateOnly bool
}

// NewTopic describes a topic to create.
type NewTopic struct {
	Name string
	// Partitions is the partition count; -1 means the cluster default.
	Partitions int32
	// ReplicationFactor is the replica count; -1 means the cluster default.
	ReplicationFactor int16
	// Assignments optionally lists each partition's replicas; both counts must then be -1.
	Assignments [][]int32
	Configs     []ConfigValue
}

// ConfigValue is a config key and its value. A Null value is rejected.
type ConfigValue struct {
	Key, Value string
	Null       bool
}

// TopicResult is the result for one topic of a request.
type TopicResult struct {
	// Err is nil or an *Error.
	Err error
	// Topic is the topic after the change, or before a deletion; nil if Err is set.
	Topic *Topic
}

// TopicRef names a topic by id or, if the id is zero, by name.
type TopicRef struct {
	ID   ID
	Name string
}

// DeleteTopics deletes topics. The response is a []TopicResult in request order.
type DeleteTopics struct{ Topics []TopicRef }

// CreatePartitions adds partitions to topics. The response is a []TopicResult in request order.
type CreatePartitions struct {
	Topics       []MorePartitions
	ValidateOnly bool
}

// MorePartitions grows a topic to Count partitions.
type MorePartitions struct {
	Name  string
	Count int32
	// Assignments optionally lists the replicas of each new partition.
	Assignments [][]int32
}

// ConfigOp is how a config changes, numbered as in IncrementalAlterConfigs.
type ConfigOp int8

// The ways to change a config. Append and Subtract are for lists.
const (
	ConfigSet      ConfigOp = 0
	ConfigDelete   ConfigOp = 1
	ConfigAppend   ConfigOp = 2
	ConfigSubtract ConfigOp = 3
)

// AlterConfigs changes the configs of each topic independently. The response is a
// []TopicResult in request order.
type AlterConfigs struct {
	Topics       []ConfigChanges
	ValidateOnly bool
}

// ConfigChanges is an atomic change to one topic's configs.
type ConfigChanges struct {
	Topic TopicRef
	// Replace removes every config that Changes does not set.
	Replace bool
	Changes []ConfigChange
}

// ConfigChange is one change of one config.
type ConfigChange struct {
	Op         ConfigOp
	Key, Value string
}

// RegisterBroker registers a node's incarnation and, in the same batch, bumps the leader epoch
// of every partition it leads. The response is nil; the broker epoch is in the image.
type RegisterBroker struct {
	Broker Broker
	// KnownEpoch is the broker epoch in the node's own image, or 0. It must be current, so that a
	// duplicate, or a late request from an earlier incarnation, cannot bump the epochs again.
	KnownEpoch int64
}

// MarkOpened records that a node has opened partitions for the first time; see
// Partition.Opened. Deleted and already marked partitions are skipped. The response is
// nil or an *Error.
type MarkOpened struct {
	NodeID      int32
	BrokerEpoch int64
	Partitions  []PartitionRef
}

// PartitionRef names a partition.
type PartitionRef struct {
	Topic ID
	Index int32
}

// AllocateProducerIDs allocates a block of never-reused producer ids to a broker. The
// response is a ProducerIDs or an *Error.
type AllocateProducerIDs struct {
	NodeID      int32
	BrokerEpoch int64
}

// ProducerIDs are the ids in [First, First+Count).
type ProducerIDs struct {
	First int64
	Count int32
}

// FinalizeFeature raises the level of a feature. The response is nil or an *Error.
type FinalizeFeature struct {
	Name         string
	Level        int16
	ValidateOnly bool
}

// ProposeRecords commits raw records if they apply to the image. The response is nil or
// an *Error.
type ProposeRecords struct{ Records []Record }

// Lead notifies the Controller that its node is the quorum leader and that Image
// reflects all earlier proposals. Generation increases with every Lead and forms the
// upper half of the Controller's proposal tokens.
type Lead struct {
	Generation uint32
	Image      *Image
}

// Resign notifies the Controller that its node is no longer the leader.
type Resign struct{}

// Error is a rejected request: a Kafka error code for the client and a message for
// the user. errors.Is matches it against the kerr error. A request that the
// controller rejects has changed nothing.
type Error struct {
	Code   *kerr.Error
	Reason string
}

// Errorf returns an Error with the given code and a formatted reason.
func Errorf(code *kerr.Error, format string, args ...any) *Error {
	return &Error{Code: code, Reason: fmt.Sprintf(format, args...)}
}

// Error returns the reason.
func (e *Error) Error() string { return e.Reason }

// Unwrap returns the code.
func (e *Error) Unwrap() error { return e.Code }
