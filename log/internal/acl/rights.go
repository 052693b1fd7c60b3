package acl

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
