package outputs

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// ReceiverOf names the target of a sink with a connectors.OutboxPlan.Receiver, and is "" for any other sink. The name is
// that of no topic. Its checksum is too short to confirm a guess of a secret URL.
func ReceiverOf(sink *dsl.Node) string {
	if sink.Sink.Outbox == nil || sink.Sink.Outbox.Receiver == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(sink.Sink.Outbox.Receiver))
	return fmt.Sprintf("%s:%x", sink.Verb, sum[:3])
}

// IsReceiver reports whether a target is a result of ReceiverOf, and not a topic.
func IsReceiver(target string) bool { return strings.Contains(target, ":") }

// Writes reports whether a sink names a topic.
func (o *Outputs) Writes(topic string) bool {
	return slices.ContainsFunc(o.Sinks, func(s Sink) bool { return s.Topic == topic })
}

// MayHaveWritten reports whether any version of the pipeline could write a target, which is a topic or a result of ReceiverOf.
func (o *Outputs) MayHaveWritten(target string) bool {
	inFamily := func(prefix string) bool { return topicname.InFamily(target, prefix) }
	if IsReceiver(target) {
		return slices.Contains(o.Receivers, target)
	}
	return o.Writes(target) || slices.Contains(o.FormerTopics, target) || slices.ContainsFunc(o.Families, inFamily)
}

// inheritTargets adds the targets of the earlier versions.
func (o *Outputs) inheritTargets(before *Outputs) {
	o.Families = slices.Compact(slices.Sorted(slices.Values(slices.Concat(before.Families, o.Families))))
	o.Receivers = slices.Compact(slices.Sorted(slices.Values(slices.Concat(before.Receivers, o.Receivers))))
	o.FormerTopics = slices.Clone(before.FormerTopics)
	for _, s := range before.Sinks {
		o.FormerTopics = append(o.FormerTopics, s.Topic)
	}
	o.FormerTopics = slices.Compact(slices.Sorted(slices.Values(slices.DeleteFunc(o.FormerTopics, o.Writes))))
}
