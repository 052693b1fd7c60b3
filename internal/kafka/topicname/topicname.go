// Package topicname holds Kafka's rules for topic names and the names of internal topics.
package topicname

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The internal topics have Kafka's names, so that its tools find them.
const (
	ConsumerOffsets  = "__consumer_offsets"
	TransactionState = "__transaction_state"
	ClusterMetadata  = "__cluster_metadata" // the metadata log; reserved, not a real topic
)

// A pipeline's internal topics are named after it, with these suffixes.
const (
	ChangelogSuffix = ".changelog"
	SplitsSuffix    = ".splits"
	ShardsSuffix    = ".shards"
	ExchangeSuffix  = ".exchange"
	StatusSuffix    = ".pipeline-status"
	ReplaysSuffix   = ".pipeline-replays"
	ArrivalsSuffix  = ".pipeline-arrivals"
)

// Suffixes lists them all.
var Suffixes = []string{SplitsSuffix, ChangelogSuffix, ShardsSuffix, ExchangeSuffix, ReplaysSuffix, ArrivalsSuffix, StatusSuffix}

// LateSuffix follows a pipeline's name in that of the topic that keeps its late rows. The rows are the user's, so the
// topic is not internal, and outlasts the pipeline.
const LateSuffix = ".pipeline-late"

// OutdatedSuffix follows the name of a topic in that of another, which names its outdated records once their writer is deleted.
const OutdatedSuffix = ".outdated-records"

// DeletedSuffix follows the name of a deleted pipeline in that of a topic which lists the topics that have its streams.
const DeletedSuffix = ".pipeline-deleted"

// The kinds of internal topic that belong to one node of a pipeline.
const (
	Outbox = ".outbox."
	Intake = ".intake."
)

// OfNode returns the name of a node's internal topic. A stable name may end in "~2", which a topic's
// cannot; a node's name has no dot.
func OfNode(pipeline, kind, stableName string) string {
	return pipeline + kind + strings.ReplaceAll(stableName, "~", ".")
}

// PipelineOf returns the pipeline that would have an internal topic of this name, or "". A pipeline's
// name has no dot.
func PipelineOf(topic string) string {
	pipeline, _, _ := strings.Cut(topic, ".")
	rest := topic[len(pipeline):]
	if slices.Contains(Suffixes, rest) || strings.HasPrefix(rest, Outbox) || strings.HasPrefix(rest, Intake) {
		return pipeline
	}
	return ""
}

// InFamily reports whether a sink whose rows append a suffix to prefix can write the topic. An empty prefix
// is that of another sink.
func InFamily(topic, prefix string) bool {
	return prefix != "" && len(topic) > len(prefix) && strings.HasPrefix(topic, prefix) && PipelineOf(topic) == "" &&
		!strings.HasSuffix(topic, OutdatedSuffix) && !strings.HasSuffix(topic, DeletedSuffix)
}

// MaxLength is Kafka's limit, which stems from its use of topic names in directory names.
const MaxLength = 249

// Check returns an error that explains why name is not a legal topic name, or nil.
func Check(name string) error {
	switch {
	case name == "":
		return errors.New("a topic needs a name")
	case name == "." || name == "..":
		return fmt.Errorf("a topic cannot be named %q", name)
	case len(name) > MaxLength:
		return fmt.Errorf("a topic name has at most %d characters, this one %d", MaxLength, len(name))
	}
	if i := IndexIllegal(name); i >= 0 {
		return fmt.Errorf("topic %q: %q is not one of a-z, A-Z, 0-9, '.', '_' and '-'", name, []rune(name[i:])[0])
	}
	return nil
}

// Valid reports whether name is a legal topic name.
func Valid(name string) bool { return Check(name) == nil }

// IndexIllegal returns the index of the first character not allowed in a topic name, or -1.
func IndexIllegal(name string) int {
	return strings.IndexFunc(name, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' || r == '-')
	})
}
