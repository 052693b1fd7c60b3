package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
)

// askedIsolation is the isolation level of a Fetch or ListOffsets.
type askedIsolation struct {
	level replica.Isolation
	exact bool // see clusterapi.ExactIsolation
}

func newAskedIsolation(level int8, tags *kmsg.Tags) askedIsolation {
	exact, _ := tagged[clusterapi.ExactIsolation](tags)
	if level == 1 {
		return askedIsolation{replica.ReadCommitted, exact != nil}
	}
	return askedIsolation{replica.ReadUncommitted, exact != nil}
}

// of returns the level at which the broker reads a topic, and whether the broker hides aborted batches rather than the client.
// t is nil for an unknown topic.
func (a askedIsolation) of(t *meta.Topic) (level replica.Isolation, hidesAborted bool) {
	if t != nil && !a.exact && t.ServesOnlyCommitted() {
		return replica.ReadCommitted, true
	}
	return a.level, false
}
