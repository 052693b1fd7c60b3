package acl

import "fmt"

// Operation is an action on a resource, numbered as in Kafka's protocol.
type Operation int8

// The operations. AnyOperation is for filters alone; AllOperations is for entries
// alone and stands for every other one.
const (
	UnknownOperation Operation = iota
	AnyOperation
	AllOperations
	Read
	Write
	Create
	Delete
	Alter
	Describe
	ClusterAction
	DescribeConfigs
	AlterConfigs
	IdempotentWrite
	CreateTokens
	DescribeTokens
	TwoPhaseCommit
)

var operationNames = []string{
	"UNKNOWN", "ANY", "ALL", "READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "CLUSTER_ACTION",
	"DESCRIBE_CONFIGS", "ALTER_CONFIGS", "IDEMPOTENT_WRITE", "CREATE_TOKENS", "DESCRIBE_TOKENS", "TWO_PHASE_COMMIT",
}

// String returns Kafka's name, such as DESCRIBE_CONFIGS.
func (o Operation) String() string { return nameOf(operationNames, int8(o), "operation") }

// ResourceType is a kind of resource, numbered as in Kafka's protocol.
type ResourceType int8

// The kinds of resources. AnyResource is for filters alone.
const (
	UnknownResource ResourceType = iota
	AnyResource
	Topic
	Group
	Cluster
	TransactionalID
	DelegationToken
	User
)

var resourceNames = []string{"UNKNOWN", "ANY", "TOPIC", "GROUP", "CLUSTER", "TRANSACTIONAL_ID", "DELEGATION_TOKEN", "USER"}

// String returns Kafka's name, such as TRANSACTIONAL_ID.
func (t ResourceType) String() string { return nameOf(resourceNames, int8(t), "resource") }

// ClusterName is the name of the only resource of type Cluster.
const ClusterName = "kafka-cluster"

// PatternType defines how names are matched (KIP-290), numbered as in Kafka's protocol.
type PatternType int8

// The types of patterns. An entry is Literal (where the name * stands for every
// name) or Prefixed; AnyPattern and Match are for filters alone.
const (
	UnknownPattern PatternType = iota
	AnyPattern
	Match
	Literal
	Prefixed
)

var patternNames = []string{"UNKNOWN", "ANY", "MATCH", "LITERAL", "PREFIXED"}

// String returns Kafka's name, such as PREFIXED.
func (p PatternType) String() string { return nameOf(patternNames, int8(p), "pattern") }

// Permission is an entry's effect, numbered as in Kafka's protocol.
type Permission int8

// The permissions. AnyPermission is for filters alone.
const (
	UnknownPermission Permission = iota
	AnyPermission
	Deny
	Allow
)

var permissionNames = []string{"UNKNOWN", "ANY", "DENY", "ALLOW"}

// String returns Kafka's name, such as DENY.
func (p Permission) String() string { return nameOf(permissionNames, int8(p), "permission") }

func nameOf(names []string, n int8, kind string) string {
	if n < 0 || int(n) >= len(names) {
		return fmt.Sprintf("%s %d", kind, n)
	}
	return names[n]
}

// Rights is a set of operations, 1<<operation each, like Kafka's authorized operations.
type Rights uint32

// Has reports whether r includes op.
func (r Rights) Has(op Operation) bool { return r&bit(op) != 0 }

func bit(op Operation) Rights { return 1 << op }

// allRights includes every operation that a request can need.
const allRights = Rights(1<<(TwoPhaseCommit+1)) - 1<<Read

// granted returns the rights that allowing op grants. Read, Write, Delete and Alter imply
// Describe; AlterConfigs implies DescribeConfigs.
func granted(op Operation) Rights {
	switch op {
	case AllOperations:
		return allRights
	case Read, Write, Delete, Alter:
		return bit(op) | bit(Describe)
	case AlterConfigs:
		return bit(op) | bit(DescribeConfigs)
	}
	return bit(op)
}

// denied returns the rights that denying op removes. A denial implies nothing.
func denied(op Operation) Rights {
	if op == AllOperations {
		return allRights
	}
	return bit(op)
}

// Supported returns the operations that apply to a resource type. The authorized
// operations shown to clients are a subset.
func Supported(kind ResourceType) Rights {
	switch kind {
	case Topic:
		return bit(Read) | bit(Write) | bit(Create) | bit(Delete) | bit(Alter) | bit(Describe) | bit(DescribeConfigs) | bit(AlterConfigs)
	case Group:
		return bit(Read) | bit(Describe) | bit(Delete) | bit(DescribeConfigs) | bit(AlterConfigs)
	case Cluster:
		return bit(Create) | bit(Alter) | bit(Describe) | bit(ClusterAction) | bit(DescribeConfigs) | bit(AlterConfigs) | bit(IdempotentWrite)
	case TransactionalID:
		return bit(Describe) | bit(Write)
	case DelegationToken:
		return bit(Describe)
	case User:
		return bit(CreateTokens) | bit(DescribeTokens)
	}
	return 0
}
