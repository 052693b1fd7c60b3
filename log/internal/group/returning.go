package group

import (
	"slices"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/coord"
)

// Returns is a coord.Topics that knows which topics are returning from a backup. Its Topic shows them without
// partitions, so no member is assigned one, and commits there are ignored. Their import can therefore set the offsets of a
// group that has members.
type Returns interface {
	// ReturningPartitions returns the partition count of a returning topic, and 0 for any other.
	ReturningPartitions(id [16]byte) int32
}

// isHidden reports whether a topic is returning, and was looked up for another client than its import.
func (t topicInfo) isHidden(topics coord.Topics) bool {
	if t.partitions > 0 {
		return false
	}
	returns, ok := topics.(Returns)
	return ok && returns.ReturningPartitions(t.id) > 0
}

// importView shows the partitions of returning topics.
type importView struct {
	coord.Topics
	Returns
}

func (v importView) Topic(name string) ([16]byte, int32, bool) {
	id, _, ok := v.Topics.Topic(name)
	return id, v.ReturningPartitions(id), ok
}

// asImport returns an importView if an import has sent a request, and all its topics are returning. Otherwise it returns nil.
func asImport[T any](r coord.Request, topics []T, find func(coord.Topics, T) topicInfo) coord.Topics {
	if r.Meta.ClientID != clusterapi.ImportClient {
		return nil
	}
	returns, ok := r.Topics.(Returns)
	view := importView{r.Topics, returns}
	if !ok || len(topics) == 0 || slices.ContainsFunc(topics, func(t T) bool { return find(view, t).partitions == 0 }) {
		return nil
	}
	return view
}
